import { LruMap } from '../../model/base/lru-map.js';

/** A complaint is made again after this, milliseconds. */
const REPEAT_MS = 600_000;
/** Complaints that are remembered, at least. */
const MIN_TRACKED = 512;

/** Keeps a peer that comes back again and again from filling the log with the same complaint. */
export class LogThrottle {
  readonly #loggedAt = new LruMap<string, number>(MIN_TRACKED);

  /** `warn` for the first complaint of its kind about somebody, `debug` for those that follow it soon. */
  level(about: string, kind: string, now: number): 'warn' | 'debug' {
    const key = `${kind} ${about}`;
    if (now - (this.#loggedAt.get(key) ?? -Infinity) < REPEAT_MS) return 'debug';
    this.#loggedAt.set(key, now);
    return 'warn';
  }
}

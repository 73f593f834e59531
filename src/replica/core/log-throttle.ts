import { RecentMap } from '../../model/base/lru-map.js';

/** A complaint is made again after this, milliseconds. */
const AGAIN_MS = 600_000;
/** Complaints that are remembered, at least. */
const REMEMBERED = 512;

/** Keeps a peer that comes back again and again from filling the log with the same complaint. */
export class Complaints {
  readonly #madeAt = new RecentMap<string, number>(REMEMBERED);

  /** `warn` for the first complaint of its kind about somebody, `debug` for those that follow it soon. */
  level(about: string, kind: string, now: number): 'warn' | 'debug' {
    const key = `${kind} ${about}`;
    if (now - (this.#madeAt.get(key) ?? -Infinity) < AGAIN_MS) return 'debug';
    this.#madeAt.set(key, now);
    return 'warn';
  }
}

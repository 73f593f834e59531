import { isJson } from '../../data/base/is-json.js';
import { MAX_MEMBERS } from '../../wire/limits.js';
import { hear, type Heard } from './heard.js';

/** Of all reports of a round together, in characters. */
const MOST_HEARD = 2 ** 25;

/** The reports of one round. It is complete when no link leads to somebody who has not answered: nobody waits for a peer that is down. */
export class Harvest {
  readonly heard = new Map<string, Heard>();
  readonly #awaited = new Set<string>();
  readonly #clock: () => number;
  readonly #askedAt: number;
  #size = 0;

  constructor(clock: () => number) {
    this.#clock = clock;
    this.#askedAt = clock();
  }

  get isComplete(): boolean {
    return this.#awaited.size === 0;
  }

  /** Who sends what is no report has not answered. */
  add(text: string): void {
    if ((this.#size += text.length) > MOST_HEARD || this.heard.size >= MAX_MEMBERS) return;
    if (isJson(text)) this.take(JSON.parse(text));
  }

  /** @param from whose it must be */
  take(said: unknown, from?: string): void {
    const one = hear(said, this.#askedAt, this.#clock());
    if (!one || this.heard.has(one.id) || one.id !== (from ?? one.id)) return;
    this.heard.set(one.id, one);
    this.#awaited.delete(one.id);
    for (const { peer } of one.status.links) if (!this.heard.has(peer)) this.#awaited.add(peer);
  }
}

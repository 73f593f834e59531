import { isJson } from '../../model/base/is-json.js';
import { MAX_MEMBERS } from '../../protocol/limits.js';
import { hear, type Heard, heardOf } from './peer-response.js';
import type { NodeSummary } from './report.js';

/** Of all reports of a round together, in characters. */
const MOST_HEARD = 2 ** 24;

/** The reports of one round. It is complete when no link leads to somebody who has not answered: nobody waits for a peer that is down. */
export class Harvest {
  readonly #heard = new Map<string, Heard>();
  readonly #awaited = new Set<string>();
  readonly #clock: () => number;
  readonly #own: NodeSummary;
  #size = 0;

  constructor(own: NodeSummary, clock: () => number) {
    this.#clock = clock;
    this.#own = own;
    this.#keep(heardOf(own, own.clock, own.clock));
  }

  /** Our own first. */
  get heard(): Heard[] {
    return [...this.#heard.values()];
  }

  /** The ids of those to whom links lead, and who have not answered. */
  get awaited(): string[] {
    return [...this.#awaited].slice(0, MAX_MEMBERS);
  }

  get isComplete(): boolean {
    return this.#awaited.size === 0;
  }

  /** @returns whether it is a report of a peer of our cluster */
  add(text: string): boolean {
    if ((this.#size += text.length) > MOST_HEARD || this.#heard.size >= MAX_MEMBERS) return false;
    const one = isJson(text) ? hear(JSON.parse(text), this.#own.clock, this.#clock()) : undefined;
    if (one?.cluster !== this.#own.cluster) return false;
    if (!this.#heard.has(one.id)) this.#keep(one);
    return true;
  }

  #keep(one: Heard): void {
    this.#heard.set(one.id, one);
    this.#awaited.delete(one.id);
    for (const { peer } of one.status.links) if (!this.#heard.has(peer)) this.#awaited.add(peer);
  }
}

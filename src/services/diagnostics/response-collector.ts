import { VersionVector } from '../../model/vector/version-vector.js';
import { type NodeSummary, nodeSummary } from '../../contract/schemas/diagnostics.js';
import { isJson } from '../../model/base/is-json.js';
import { MAX_MEMBERS } from '../../protocol/limits.js';

/** A peer's summary, with decoded vectors and its estimated clock offset. */
export interface PeerResponse extends Omit<NodeSummary, 'vectors' | 'clock'> {
  readonly vectors: ReadonlyMap<string, VersionVector>;
  /** By how much at least its clock is ahead of ours, milliseconds. */
  readonly clockOffsetMs: number;
}

/**
 * A clock is off only by what the way there and back cannot explain (Cristian, 1989): so good clocks are taken at their word.
 * @param askedAt and `now`: milliseconds since 1970.
 */
export const toResponse = (
  { clock, vectors, ...rest }: NodeSummary,
  askedAt: number,
  now: number,
): PeerResponse => ({
  ...rest,
  vectors: new Map(Object.entries(vectors).map(([bucket, rows]) => [bucket, new VersionVector(rows)])),
  clockOffsetMs: clock - Math.min(Math.max(clock, askedAt), now),
});

/** Validates the summary of another peer. Returns `undefined` if it is malformed. */
export function parseResponse(json: unknown, askedAt: number, now: number): PeerResponse | undefined {
  const { data } = nodeSummary.safeParse(json);
  return data && toResponse(data, askedAt, now);
}

/** The limit for all responses of one round together. */
const MAX_TOTAL_CHARACTERS = 2 ** 24;

/** Collects the responses of one round. It waits only for peers that a responder is linked to. */
export class ResponseCollector {
  readonly #responses = new Map<string, PeerResponse>();
  readonly #awaited = new Set<string>();
  readonly #clock: () => number;
  readonly #own: NodeSummary;
  #size = 0;

  constructor(own: NodeSummary, clock: () => number) {
    this.#clock = clock;
    this.#own = own;
    this.#keep(toResponse(own, own.clock, own.clock));
  }

  /** Our own first. */
  get responses(): PeerResponse[] {
    return [...this.#responses.values()];
  }

  /** The ids of those to whom links lead, and who have not answered. */
  get awaited(): string[] {
    return [...this.#awaited].slice(0, MAX_MEMBERS);
  }

  get isComplete(): boolean {
    return this.#awaited.size === 0;
  }

  /** @returns whether it is the summary of a peer of our cluster */
  add(text: string): boolean {
    if ((this.#size += text.length) > MAX_TOTAL_CHARACTERS || this.#responses.size >= MAX_MEMBERS)
      return false;
    const one = isJson(text) ? parseResponse(JSON.parse(text), this.#own.clock, this.#clock()) : undefined;
    if (one?.cluster !== this.#own.cluster) return false;
    if (!this.#responses.has(one.id)) this.#keep(one);
    return true;
  }

  #keep(one: PeerResponse): void {
    this.#responses.set(one.id, one);
    this.#awaited.delete(one.id);
    for (const { peer } of one.status.links) if (!this.#responses.has(peer)) this.#awaited.add(peer);
  }
}

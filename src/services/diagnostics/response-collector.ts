import type * as z from 'zod';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { type NodeSummary, nodeSummary } from '../../contract/schemas/diagnostics.ts';
import { isJson } from '../../model/base/is-json.ts';
import { MAX_MEMBERS } from '../../protocol/limits.ts';
import { revealNewPolicies } from './policies-in-summaries.ts';

/** A peer's summary, with decoded vectors and its estimated clock offset. */
export interface PeerResponse extends Omit<NodeSummary, 'vectors' | 'shortened' | 'clock'> {
  /** The vector of a bucket in `shortened` is incomplete. */
  readonly vectors: ReadonlyMap<string, VersionVector>;
  readonly shortened?: ReadonlyMap<string, { readonly writes: number }> | undefined;
  /** A lower bound on how far the peer's clock is ahead of the local clock, in milliseconds. */
  readonly clockOffsetMs: number;
}

/**
 * Decodes a peer's summary and estimates that peer's clock offset (Cristian, 1989). The offset is 0 if the
 * peer's clock reading lies between `requestedAt` and `now`. Otherwise the offset is the distance from the
 * reading to the nearer of those two times. `requestedAt` and `now` are milliseconds since 1970.
 */
function toResponse(
  { clock, vectors, shortened, ...rest }: NodeSummary,
  requestedAt: number,
  now: number,
): PeerResponse {
  const decodedVectors = new Map<string, VersionVector>();
  for (const [bucket, rows] of Object.entries(vectors)) decodedVectors.set(bucket, new VersionVector(rows));
  // Only the part of the difference that the round trip cannot explain counts as an offset.
  const clampedClock = Math.min(Math.max(clock, requestedAt), now);
  return {
    ...rest,
    vectors: decodedVectors,
    ...(shortened && { shortened: new Map(Object.entries(shortened)) }),
    clockOffsetMs: clock - clampedClock,
  };
}

/** Validates the summary of another peer. Returns `undefined` if it is malformed. */
export function parseResponse(json: unknown, requestedAt: number, now: number): PeerResponse | undefined {
  const first = nodeSummary.safeParse(json);
  if (first.success) return toResponse(revealNewPolicies(first.data), requestedAt, now);
  // The peer may run a later version. Edit `json` in place to fit this version, and parse it again.
  for (const issue of first.error.issues) {
    const isAdapted = adaptLaterVersion(json, issue);
    if (!isAdapted) return undefined;
  }
  const { data } = nodeSummary.safeParse(json);
  return data && toResponse(revealNewPolicies(data), requestedAt, now);
}

/**
 * Removes a field, or replaces an error code, that a later version has added to the summary.
 * @returns false if the issue has another cause
 */
function adaptLaterVersion(json: unknown, issue: z.core.$ZodIssue): boolean {
  const getObjectAt = (path: readonly PropertyKey[]): object =>
    path.reduce((parent, key) => Reflect.get(parent, key) as object, json as object);
  if (issue.code === 'unrecognized_keys') {
    return issue.keys.every((key) => Reflect.deleteProperty(getObjectAt(issue.path), key));
  }
  const isErrorCode = issue.code === 'invalid_value' && issue.path.at(-1) === 'code';
  if (!isErrorCode) return false;
  const error = getObjectAt(issue.path.slice(0, -1));
  return Reflect.set(error, 'code', 'INTERNAL');
}

/** The maximum total size of all responses to one status query. */
const MAX_TOTAL_CHARACTERS = 2 ** 24;

/**
 * Collects the responses to one status query. Each response lists the sender's neighbours. The collector
 * waits only for peers that have been listed in this way.
 */
export class ResponseCollector {
  readonly #responses = new Map<string, PeerResponse>();
  readonly #awaited = new Set<string>();
  readonly #clock: () => number;
  readonly #own: NodeSummary;
  #size = 0;

  /** @param vectors the whole vectors of the local peer, which replace those of `own` */
  constructor(own: NodeSummary, clock: () => number, vectors: PeerResponse['vectors']) {
    this.#clock = clock;
    this.#own = own;
    this.#keep({ ...toResponse(own, own.clock, own.clock), vectors, shortened: undefined });
  }

  /** All responses, starting with the local peer's own response. */
  get responses(): PeerResponse[] {
    return [...this.#responses.values()];
  }

  /** The ids of the peers that were listed as neighbours in a response, but have not responded themselves. */
  get awaited(): string[] {
    return [...this.#awaited].slice(0, MAX_MEMBERS);
  }

  get isComplete(): boolean {
    return this.#awaited.size === 0;
  }

  /** @returns whether `text` is a valid summary from a peer of this cluster */
  add(text: string): boolean {
    this.#size += text.length;
    if (this.#size > MAX_TOTAL_CHARACTERS) return false;
    if (this.#responses.size >= MAX_MEMBERS) return false;
    if (!isJson(text)) return false;
    const response = parseResponse(JSON.parse(text), this.#own.clock, Math.floor(this.#clock()));
    if (response?.cluster !== this.#own.cluster) return false;
    if (!this.#responses.has(response.id)) this.#keep(response);
    return true;
  }

  #keep(response: PeerResponse): void {
    this.#responses.set(response.id, response);
    this.#awaited.delete(response.id);
    for (const { peer } of response.status.links) {
      if (!this.#responses.has(peer)) this.#awaited.add(peer);
    }
  }
}

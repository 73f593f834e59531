import type { VersionVector } from '../../model/vector/version-vector.ts';
import { computeMedianOffset } from '../../replica/core/clock-offset.ts';
import { INDEXES_PER_EPOCH } from '../../replica/consensus/recoveries.ts';
import type { PeerResponse } from './response-collector.ts';
import type { ClusterPeer } from '../../contract/schemas/diagnostics.ts';
import type { DialCode } from '../../model/links/dial-failures.ts';

/**
 * The maximum number of `Watermark` snapshots kept for a lagging peer. The table keeps the oldest snapshot
 * that contains writes the peer still lacks. It fills the other slots with the newest snapshots.
 */
const MAX_WATERMARKS = 8;
/**
 * Rows from the previous status query are dropped after this many milliseconds. Older rows cannot show
 * whether a peer stayed behind for the whole time between the two queries.
 */
const MAX_ROW_AGE_MS = 10_000;

/**
 * All writes that the cluster had at the time of one status query. For each bucket (see `identifyBucket`), it
 * holds the union of the peers' version vectors and the number of writes in that union.
 */
interface Watermark {
  readonly at: number;
  readonly all: ReadonlyMap<string, { readonly dots: VersionVector; readonly count: number }>;
}

/** A peer that is expected to respond to a status query. */
export interface ExpectedPeer {
  readonly id: string;
  readonly name: string | null;
  readonly url: string | null;
  /** For how many milliseconds the peer has not responded. Absent or 0 if unknown. */
  readonly silentMs?: number;
  readonly lastError?: string;
  readonly dialCode?: DialCode;
}

interface Row {
  readonly last: PeerResponse | undefined;
  readonly watermarks: readonly Watermark[];
}

/** Tracks which peers respond, and how far each lags behind the union of all version vectors. */
export class LagTable {
  #rows = new Map<string, Row>();
  #updatedAt = -Infinity;

  /**
   * @param responses all responses, starting with the local peer's own response
   * @param now monotonic time in milliseconds
   */
  update(responses: readonly PeerResponse[], expected: readonly ExpectedPeer[], now: number): ClusterPeer[] {
    const previous = now - this.#updatedAt < MAX_ROW_AGE_MS ? this.#rows : new Map<string, Row>();
    this.#rows = new Map<string, Row>();
    this.#updatedAt = now;
    const watermark = { at: now, all: mergeVectors(responses) };
    const remoteOffsets = responses.slice(1).map(({ clockOffsetMs }) => clockOffsetMs);
    const median = computeMedianOffset(remoteOffsets);
    const responsive = responses.map((last): ClusterPeer => {
      const { id, name, url, status, clockOffsetMs } = last;
      const earlier = previous.get(id)?.watermarks ?? [];
      const watermarks = [...earlier, watermark].filter((candidate) => !covers(last, candidate));
      // Keep the oldest watermark, which dates the lag, and the newest ones.
      const excess = Math.max(0, watermarks.length - MAX_WATERMARKS);
      this.#rows.set(id, { last, watermarks: watermarks.toSpliced(1, excess) });
      const lag = countLag(last, watermark);
      const behindSince = watermarks[0]?.at ?? now;
      const behindMs = Math.round(now - behindSince);
      return {
        id,
        name,
        url: url || null,
        status,
        unresponsiveMs: 0,
        lag,
        behindMs,
        clockAheadMs: clockOffsetMs - median,
      };
    });
    const silences = findShortestSilences([
      ...expected,
      ...responses.flatMap(({ unreachable }) => unreachable),
    ]);
    const unresponsive = findMissing(responses, expected).map(
      ({ id, name, url, lastError, dialCode }): ClusterPeer => {
        const previousRow = previous.get(id);
        const last = previousRow?.last;
        const watermarks = previousRow?.watermarks ?? [];
        this.#rows.set(id, { last, watermarks });
        const lag = last ? countLag(last, watermark) : {};
        return {
          id,
          name: name ?? last?.name ?? url ?? id,
          url,
          status: null,
          ...(lastError !== undefined && { lastError }),
          ...(dialCode && { dialCode }),
          unresponsiveMs: silences.get(id) ?? 0,
          lag,
          behindMs: 0,
          clockAheadMs: 0,
        };
      },
    );
    return disambiguateNames([...responsive, ...unresponsive]).sort((a, b) =>
      BY_NAME.compare(a.name, b.name),
    );
  }
}

/** A peer has been silent since any other peer last heard from it. A restarted or paused peer does not know. */
function findShortestSilences(reports: readonly ExpectedPeer[]): Map<string, number> {
  const silences = new Map<string, number>();
  for (const { id, silentMs = 0 } of reports) {
    if (silentMs > 0) silences.set(id, Math.min(silentMs, silences.get(id) ?? Infinity));
  }
  return silences;
}

const BY_NAME = new Intl.Collator('en', { numeric: true });

/**
 * Lists the expected peers that did not respond, without duplicates. It omits the replaced members, which have
 * their own report. A peer whose id is unknown has its url as its id, and matches any peer at that url.
 */
export function findMissing(
  responses: readonly PeerResponse[],
  expected: readonly ExpectedPeer[],
): ExpectedPeer[] {
  const seen = new Set(responses.flatMap(({ id, url }) => [id, url]));
  for (const { id } of responses[0]?.status.replacedMembers ?? []) seen.add(id);
  const missing: ExpectedPeer[] = [];
  for (const peer of expected) {
    const isListedAsSeed = missing.some(({ id }) => id === peer.url);
    const hasRestarted = responses.some(({ name, url }) => name === peer.name && url === peer.url);
    if (!seen.has(peer.id) && !isListedAsSeed && !hasRestarted) missing.push(peer);
    seen.add(peer.id);
    if (peer.url !== null) seen.add(peer.url);
  }
  return missing;
}

/** Returns a key that distinguishes buckets with the same name but a different policy or bootstrap config. */
function identifyBucket({ status }: PeerResponse, bucket: string): string {
  const { policy, leadership } = status.buckets[bucket] ?? {};
  const epoch = leadership ? Math.floor(leadership.commitIndex / INDEXES_PER_EPOCH) : 0;
  return `${bucket} ${policy} ${epoch}`;
}

function mergeVectors(responses: readonly PeerResponse[]): Watermark['all'] {
  const all = new Map<string, { dots: VersionVector; count: number }>();
  for (const response of responses) {
    for (const [bucket, vector] of response.vectors) {
      const union = all.getOrInsertComputed(identifyBucket(response, bucket), () => ({
        dots: vector.clone(),
        count: 0,
      }));
      union.dots.merge(vector);
      // A shortened vector may have writes that no response lists.
      union.count = Math.max(union.count, response.shortened?.get(bucket)?.writes ?? 0);
    }
  }
  for (const union of all.values()) union.count = Math.max(union.count, union.dots.count());
  return all;
}

function covers(peer: PeerResponse, { all }: Watermark): boolean {
  for (const [bucket, vector] of peer.vectors) {
    const union = all.get(identifyBucket(peer, bucket));
    if (!union) continue;
    const shortened = peer.shortened?.get(bucket);
    const hasAll = shortened ? shortened.writes >= union.count : union.dots.within(vector);
    if (!hasAll) return false;
  }
  return true;
}

/**
 * Counts the writes that `peer` lacks in each bucket. The cost depends only on the size of that peer's
 * vectors.
 */
function countLag(peer: PeerResponse, { all }: Watermark): Record<string, number> {
  const lags = new Map<string, number>();
  for (const [bucket, vector] of peer.vectors) {
    const union = all.get(identifyBucket(peer, bucket));
    if (!union) continue;
    const received = peer.shortened?.get(bucket)?.writes ?? vector.intersect(union.dots).count();
    const lag = union.count - received;
    if (lag > 0) lags.set(bucket, lag);
  }
  return Object.fromEntries(lags);
}

/** Peers with the same name are shown with this many characters of their ids. */
const ID_PREFIX_LENGTH = 4;

function disambiguateNames(peers: readonly ClusterPeer[]): ClusterPeer[] {
  const counts = new Map<string, number>();
  for (const { name } of peers) counts.set(name, (counts.get(name) ?? 0) + 1);
  return peers.map((peer) =>
    counts.get(peer.name) === 1
      ? peer
      : { ...peer, name: `${peer.name} ${peer.id.slice(0, ID_PREFIX_LENGTH)}` },
  );
}

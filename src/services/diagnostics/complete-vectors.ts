/*
 * Restores the whole version vectors from shortened status responses. Backups need them to decide
 * whether this peer has every write of another peer.
 *
 * The omitted rows usually equal those of a vector that this peer already knows, and the hash proves it.
 * Otherwise this peer fetches the vectors, one page at a time.
 */
import { toHex } from '../../model/base/bytes.js';
import type { BucketName, PeerId } from '../../model/base/ids.js';
import { isStoredName } from '../../model/placement/stored-names.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { MAX_BUCKETS } from '../../protocol/limits.js';
import type { VectorSelection } from '../../protocol/messages.js';
import type { PeerResponse } from './response-collector.js';

/** Limits how long one slow peer can delay the caller. No page is requested from it after this time. */
const FETCH_DEADLINE_MS = 10_000;

type Vectors = PeerResponse['vectors'];
/** Resolves to `undefined` if the peer does not respond. */
type FetchPage = (selection: VectorSelection) => Promise<PeerResponse | undefined>;

/**
 * Returns the responses with whole vectors, which may be newer than the rest of the response. Omits a peer
 * whose vectors could not be fetched.
 * @param responses starting with the local peer's own response, which is never shortened
 */
export async function completeVectors(
  responses: readonly PeerResponse[],
  fetchPage: FetchPage,
): Promise<PeerResponse[]> {
  const local = (responses[0] as PeerResponse).vectors;
  const latest = new Map<string, VersionVector>();
  const completed: PeerResponse[] = [];
  for (const response of responses) {
    const vectors = new Map<string, VersionVector>();
    for (const [bucket, rows] of response.vectors) {
      const hash = response.shortened?.get(bucket)?.hash;
      const whole = hash === undefined ? rows : rebuild(rows, hash, [local.get(bucket), latest.get(bucket)]);
      if (whole) vectors.set(bucket, whole);
    }
    const isComplete = await fetchMissing(response, vectors, fetchPage);
    if (!isComplete) continue;
    for (const [bucket, vector] of vectors) latest.set(bucket, vector);
    completed.push({ ...response, vectors, shortened: undefined });
  }
  return completed;
}

function rebuild(
  rows: VersionVector,
  hash: string,
  bases: readonly (VersionVector | undefined)[],
): VersionVector | undefined {
  for (const base of bases) {
    const candidate = base?.patched({ rows, removed: [] });
    if (candidate && toHex(candidate.hash()) === hash) return candidate;
  }
  return undefined;
}

/** Adds the missing vectors of a response to `vectors`. Returns whether it has found them all. */
async function fetchMissing(
  response: PeerResponse,
  vectors: Map<string, VersionVector>,
  fetchPage: FetchPage,
): Promise<boolean> {
  const deadline = performance.now() + FETCH_DEADLINE_MS;
  while (vectors.size < response.vectors.size) {
    if (performance.now() >= deadline) return false;
    const buckets = listMissing(response.vectors, vectors);
    const page = await fetchPage({ peer: response.id as PeerId, buckets });
    if (!page) return false;
    const sizeBefore = vectors.size;
    for (const bucket of buckets) {
      const vector = page.vectors.get(bucket);
      if (!vector || page.shortened?.has(bucket)) continue;
      // A crash or a move in the meantime may have removed writes that the first response vouched for.
      if (page.writerId !== response.writerId) return false;
      if (page.copies?.[bucket] !== response.copies?.[bucket]) return false;
      vectors.set(bucket, vector);
    }
    if (vectors.size === sizeBefore) return false;
  }
  return true;
}

/** The names come from another peer, and must not make this peer's request malformed. */
function listMissing(all: Vectors, found: Vectors): BucketName[] {
  const names = [...all.keys()].filter(isStoredName);
  return names.filter((name) => !found.has(name)).slice(0, MAX_BUCKETS);
}

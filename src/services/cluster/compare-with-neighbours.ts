import { setTimeout as sleep } from 'node:timers/promises';
import type { SyncCheck } from '../../contract/schemas/status.js';
import type { BucketName } from '../../model/base/ids.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Engine } from '../../runtime/engine.js';

/** A check waits for writes in transit until both this many rounds and this many milliseconds have passed. */
const MIN_ROUNDS = 4;
const TRANSIT_MS = 2_000;
/** Each round pauses this much longer than the one before it. */
const PAUSE_STEP_MS = 10;

type BucketVectors = readonly (readonly [BucketName, VersionVector])[];
type Writes = ReadonlyMap<BucketName, VersionVector>;

/**
 * Checks that this peer and its neighbours have the writes that any of them had at the first comparison. Later
 * writes do not count, because the peers of a busy cluster may never be equal at one instant.
 * @param direction with `incoming`, it is also enough that this peer has all current writes of its neighbours
 */
export async function compareWithNeighbours(
  engine: Engine,
  direction: 'incoming' | 'both',
): Promise<SyncCheck> {
  const deadline = performance.now() + TRANSIT_MS;
  let required: Writes | undefined;
  for (let round = 0; round < MIN_ROUNDS || performance.now() < deadline; round++) {
    const links = new Set(engine.inspector.listLinkIds());
    if (round > 0) await sleep(round * PAUSE_STEP_MS);
    // A neighbour omits the vectors that equal the digest, so the digest itself must cover the writes.
    const isDigestComplete = required !== undefined && coverAll(engine.inspector.listVectors(), required);
    const { timedOut = 0, isUnconfirmed, differing = [] } = await engine.request({ kind: 'compare' });
    if (timedOut > 0) return { inSync: false, timedOut };
    if (direction === 'incoming' && engine.inspector.isCaughtUp()) return { inSync: true };
    if (!engine.inspector.replication({ ignoresLag: true }).inSync) return { inSync: false };
    // A link can also open during the pause, or between the end of the round and its reply.
    const hasNewLink = engine.inspector.listLinkIds().some((id) => !links.has(id));
    if (isUnconfirmed || hasNewLink) {
      // A neighbour that was not compared may have further old writes.
      required = undefined;
      continue;
    }
    if (differing.length === 0) return { inSync: true };
    required ??= mergeWithLocal(engine, differing);
    if (isDigestComplete && coverAll(differing, required)) return { inSync: true };
  }
  return { inSync: false };
}

function mergeWithLocal(engine: Engine, remote: BucketVectors): Writes {
  const writes = new Map(engine.inspector.listVectors().map(([name, vector]) => [name, vector.clone()]));
  for (const [name, vector] of remote) writes.get(name)?.merge(vector);
  return writes;
}

const coverAll = (vectors: BucketVectors, writes: Writes): boolean =>
  vectors.every(([name, vector]) => writes.get(name)?.within(vector) ?? true);

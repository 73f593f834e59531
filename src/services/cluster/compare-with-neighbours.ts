import { setTimeout as sleep } from 'node:timers/promises';
import type { SyncCheck } from '../../contract/schemas/status.js';
import type { BucketName } from '../../model/base/ids.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Engine } from '../../runtime/engine.js';
import { getRemainingMs, type SyncWait } from './sync-wait.js';

/** By default, a check waits for writes in transit until both this many rounds and this many milliseconds have passed. */
const MIN_ROUNDS = 4;
const TRANSIT_MS = 2_000;
/** Each round pauses this much longer than the one before it. */
const PAUSE_STEP_MS = 10;
const MAX_PAUSE_MS = 200;
/** A neighbour counts as silent if a round takes this much longer than the one before it. */
const SILENCE_MS = 1_000;

type BucketVectors = readonly (readonly [BucketName, VersionVector])[];
type Writes = ReadonlyMap<BucketName, VersionVector>;

/**
 * Checks that this peer and its neighbours have the writes that any of them had at the first comparison. Later
 * writes do not count, because the peers of a busy cluster may never be equal at one instant.
 * @param direction with `incoming`, only this peer must have those writes
 */
export async function compareWithNeighbours(
  engine: Engine,
  direction: 'incoming' | 'both',
  wait?: SyncWait,
): Promise<SyncCheck> {
  const { inspector } = engine;
  const transitEndsAt = performance.now() + TRANSIT_MS;
  const mayRepeat = (round: number): boolean =>
    wait ? getRemainingMs(wait) > 0 : round < MIN_ROUNDS || performance.now() < transitEndsAt;
  let required: Writes | undefined;
  let expectedRoundMs = 0;
  for (let round = 0; round === 0 || mayRepeat(round); round++) {
    const links = new Set(inspector.listLinkIds());
    if (round > 0) await sleep(Math.min(round * PAUSE_STEP_MS, MAX_PAUSE_MS));
    // A neighbour omits the vectors that equal the digest, so the digest itself must cover the writes.
    const isDigestComplete = required !== undefined && coverAll(inspector.listVectors(), required);
    const sentAt = performance.now();
    const withinMs = wait && getRemainingMs(wait);
    const {
      timedOut = 0,
      isUnconfirmed,
      differing = [],
    } = await engine.request({ kind: 'compare', withinMs });
    const hadTooLittleTime = withinMs !== undefined && withinMs < expectedRoundMs;
    if (timedOut > 0) return hadTooLittleTime ? { inSync: false } : { inSync: false, timedOut };
    expectedRoundMs = performance.now() - sentAt + SILENCE_MS;
    if (direction === 'incoming' && inspector.isCaughtUp()) return { inSync: true };
    const isReplicating = inspector.replication({ ignoresLag: true }).inSync;
    if (!isReplicating && !wait) return { inSync: false };
    // A link can also open during the pause, or between the end of the round and its reply.
    const currentLinks = inspector.listLinkIds();
    const hasNewLink = currentLinks.some((id) => !links.has(id));
    // A new neighbour may have further old writes, and those of a lost one may never arrive.
    if (hasNewLink || currentLinks.length < links.size) {
      required = undefined;
      continue;
    }
    if (isUnconfirmed || !isReplicating) continue;
    if (differing.length === 0) return { inSync: true };
    required ??= mergeWithLocal(engine, differing);
    if (!isDigestComplete) continue;
    if (direction === 'incoming' || coverAll(differing, required)) return { inSync: true };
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

/**
 * Checks that this peer and the peers that it can reach have each other's writes from before the call. Later
 * writes do not count, because the peers of a busy cluster may never be equal at one instant.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SyncCheck } from '../../contract/schemas/status.ts';
import { type BucketName, isSystemBucket, type PeerId } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { PeerVectors, VectorScope } from '../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../runtime/engine.ts';
import { findVector, listMissingWrites, listPeersAhead } from './missing-writes.ts';
import { getRemainingMs, type SyncWait } from './sync-wait.ts';

/** Without `timeoutMs`, a check repeats until both this many rounds and this many milliseconds have passed. */
const MIN_ROUNDS = 4;
const TRANSIT_MS = 2_000;
/** Without `timeoutMs`, a peer has this long to respond. */
const RESPONSE_TIMEOUT_MS = 5_000;
/** A round of a long wait ends after this time, so that it does not outlive its caller for long. */
const MAX_ROUND_MS = 60_000;
/** How long a round waits for missing writes. The next round notices if their source has left. */
const WRITES_WAIT_MS = 500;
/** Each round pauses this much longer than the one before it. */
const PAUSE_STEP_MS = 10;
const MAX_PAUSE_MS = 200;
/** A round may take this much longer than the one before it, although no peer is silent. */
const SILENCE_MS = 1_000;

interface SyncPolicy {
  /** With `incoming`, only this peer must have the writes of the others. */
  readonly direction: 'incoming' | 'both';
  readonly scope: VectorScope;
}

/** With `wait`, it repeats until the peers are in sync. Without, it allows only for writes in transit. */
export async function checkSync(engine: Engine, policy: SyncPolicy, wait?: SyncWait): Promise<SyncCheck> {
  const comparison = new Comparison(engine, policy);
  const transitEndsAt = performance.now() + TRANSIT_MS;
  const mayRepeat = (round: number): boolean =>
    wait ? getRemainingMs(wait) > 0 : round < MIN_ROUNDS || performance.now() < transitEndsAt;
  let check: SyncCheck = { inSync: false };
  let expectedRoundMs = 0;
  for (let round = 0; round === 0 || mayRepeat(round); round++) {
    if (round > 0) await sleep(Math.min(round * PAUSE_STEP_MS, MAX_PAUSE_MS));
    const withinMs = wait ? Math.min(getRemainingMs(wait), MAX_ROUND_MS) : RESPONSE_TIMEOUT_MS;
    const startedAt = performance.now();
    const latest = await comparison.runRound(withinMs);
    const wasCutShort = withinMs < expectedRoundMs;
    // The deadline has ended this round early, so its silence proves nothing. Report the previous round.
    if (latest.timedOut && wasCutShort) return check;
    check = latest;
    expectedRoundMs = performance.now() - startedAt + SILENCE_MS;
    if (check.inSync) return check;
    if (!wait && (check.timedOut || !comparison.isReplicating())) return check;
  }
  return check;
}

class Comparison {
  readonly #engine: Engine;
  readonly #policy: SyncPolicy;
  /** The vectors of this peer at the call. */
  readonly #ownVectors: ReadonlyMap<BucketName, VersionVector>;
  /** The first answer of each live peer. */
  #firstAnswers = new Map<PeerId, PeerVectors>();

  constructor(engine: Engine, policy: SyncPolicy) {
    this.#engine = engine;
    this.#policy = policy;
    const buckets = engine.inspector.listBuckets();
    this.#ownVectors = new Map(buckets.map(({ name, vector }) => [name, vector.clone()]));
  }

  /** Whether the links and copies allow the peers to become equal. */
  isReplicating(): boolean {
    const { inspector } = this.#engine;
    return this.#policy.direction === 'both'
      ? inspector.replication({ ignoresLag: true }).inSync
      : !inspector.isCutOff;
  }

  async runRound(withinMs: number): Promise<SyncCheck> {
    const engine = this.#engine;
    const { inspector } = engine;
    const links = new Set(inspector.listLinkIds());
    const { scope } = this.#policy;
    const { peers, silent, isComplete } = await engine.request({ kind: 'fetchVectors', scope, withinMs });
    if (silent.length > 0) {
      return { inSync: false, timedOut: silent.length, waitingFor: silent.map(({ name }) => name) };
    }
    // The writes of a peer that has left may never arrive.
    this.#firstAnswers = new Map(peers.map((peer) => [peer.peer, this.#firstAnswers.get(peer.peer) ?? peer]));
    const sources = [...this.#firstAnswers.values()];
    const target = listMissingWrites(inspector.listBuckets(), sources);
    if (target.length > 0) await engine.request({ kind: 'awaitCovered', target, withinMs: WRITES_WAIT_MS });
    const ahead = listPeersAhead(inspector.listBuckets(), sources);
    const behind = this.#policy.direction === 'both' ? this.#listPeersBehind(peers, sources) : [];
    const waitingFor = [...new Set([...ahead, ...behind].map(({ name }) => name))];
    if (waitingFor.length > 0) return { inSync: false, waitingFor };
    // A new neighbour may have further old writes.
    const hasNewLink = inspector.listLinkIds().some((id) => !links.has(id));
    return { inSync: isComplete && !hasNewLink && this.isReplicating() };
  }

  /** Lists the peers that lack a write of this peer, or of one of the sources. */
  #listPeersBehind(peers: readonly PeerVectors[], sources: readonly PeerVectors[]): PeerVectors[] {
    const behind = new Set<PeerVectors>();
    for (const bucket of this.#engine.inspector.listBuckets()) {
      // The copy may have been wiped or rolled back during a long wait.
      const required = bucket.vector.intersect(this.#ownVectors.get(bucket.name) ?? bucket.vector);
      for (const vector of sources.flatMap((source) => findVector(source, bucket) ?? [])) {
        required.merge(vector);
      }
      const assigned = isSystemBucket(bucket.name) ? [] : this.#engine.placement.listAssigned(bucket.name);
      for (const peer of peers) {
        const copy = peer.copies.get(bucket.name)?.copy;
        const lacksCopy = copy === undefined ? assigned.includes(peer.peer) : copy === 'joining';
        const vector = findVector(peer, bucket);
        if (lacksCopy || (vector && !required.within(vector))) behind.add(peer);
      }
    }
    return [...behind];
  }
}

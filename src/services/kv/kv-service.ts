import { parseWriteOptions, resolveExpiry, withIdempotencyKey } from '../../contract/shared-arguments.ts';
import { andThen, type MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { InvalidateFilter } from '../../model/base/wildcard-pattern.ts';
import type { CommitOptions, IncrementOptions, IncrementResult } from '../../contract/types/options.ts';
import type {
  CountRange,
  SnapshotHandle,
  SetMemberRange,
  Page,
  Reads,
  Row,
  ScanRange,
  Siblings,
  WriteResult,
} from '../../contract/types/rows.ts';
import type { KeySize } from '../../contract/schemas/kv-replies.ts';
import type { BucketInfo } from '../../contract/schemas/status.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { ReadSet } from '../../model/base/key-range.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { findQuorumPeers, listZones } from '../../model/placement/quorum-peers.ts';
import type { SetMembersOp } from '../../model/consensus/leader-command-types.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { getZoneCount, type Quorum } from '../../model/quorum.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { StoredValue } from '../../model/base/stored-value.ts';
import { type IncrementOp, type RawWriteOp, toTextOp, type WriteOp } from '../../model/write-op.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { ChangeList, Delivery, OpResult } from '../../replica/core/inputs-and-effects.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import type { ConsensusService } from '../consensus/consensus-service.ts';
import { getRemainingMs } from '../call-waits.ts';
import { findDecisionDeadline } from '../decider/conditional-calls.ts';
import type { EphemeralService } from '../ephemeral/ephemeral-service.ts';
import type { LatencyTracker } from '../status/latency-tracker.ts';
import { type BucketEngine, type KvDependencies, requireFeature } from './engines/bucket-engine.ts';
import { ConsensusEngine } from './engines/consensus-engine.ts';
import { SetEngine } from './engines/set-engine.ts';
import { SiblingsEngine } from './engines/siblings-engine.ts';
import type { ReaderProvider } from './reads/reader-provider.ts';
import type { ReadBudget } from './reads/read-budget.ts';
import { formatWriteId, toWriteResults } from './reads/rows.ts';
import { Snapshots } from './snapshots/snapshots.ts';
import { Invalidations } from './tags/invalidations.ts';
import { collectDots, type QuorumOutcome, type QuorumTarget } from './writes/write-quorum.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import { findCopyError } from './reads/find-copy-error.ts';
import { createNotServingError } from '../../model/placement/not-serving-error.ts';
import { retryWhileCatchingUp } from './retry-while-catching-up.ts';
import { createRenewalCheck, findRepairError } from './reads/partial-batches.ts';
import { parseBounds } from './writes/bounds.ts';
import { requireRecordSupport } from './writes/require-record-support.ts';
import { applyDefaultTtl } from './writes/default-ttl.ts';
import { PendingValues } from './writes/pending-values.ts';
import { LoadLeases } from './writes/load-leases.ts';
import type { RuleFilter } from '../../model/erasure/erasure-rule.ts';

const ALL_KEYS: ReadSet = { range: {} };
const USE_PLAIN_GET = 'read this bucket with a plain get';

/**
 * Reads and writes keys, counters and sets.
 *
 * A read sees every write that was requested before it, whether or not the write has been acknowledged. In a
 * leader bucket, a read sees only committed writes. Reads are synchronous unless they must wait for an
 * earlier write, wait for a large bucket's keys to be sorted, or scan a large set.
 *
 * Every method may fail with `BUCKET_UNKNOWN`, with `DISK_FAILED`, or with `UNSUPPORTED_BY_POLICY` if the
 * policy of the bucket lacks the feature.
 */
export class KvService implements Reads, EngineListener {
  readonly leases: LoadLeases;
  readonly pendingValues = new PendingValues();
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #ephemeral: EphemeralService;
  readonly #consensus: ConsensusService;
  readonly #dependencies: KvDependencies;
  /** Each engine is created on first use. */
  readonly #bucketEngines = new Map<BucketName, BucketEngine>();
  readonly #snapshots: Snapshots;
  readonly #invalidations: Invalidations;

  constructor(dependencies: KvDependencies) {
    const { engine, reads, ephemeral, consensus, tables } = dependencies;
    this.#engine = engine;
    this.#reads = reads;
    this.#ephemeral = ephemeral;
    this.#consensus = consensus;
    this.#dependencies = dependencies;
    this.#snapshots = new Snapshots({
      now: ephemeral.clock,
      view: () => reads.reader.completeView(),
      findTagged: reads.findTagged,
      whenSearchable: (bucket, tag) => reads.whenSearchable(bucket, tag),
      bucket: (name) => engine.bucket(name),
      checkRenewal: createRenewalCheck(engine),
    });
    this.#invalidations = new Invalidations({
      now: ephemeral.clock,
      view: (bucket) => reads.reader.completeView(bucket),
      engine,
      onLog: dependencies.onLog,
      whenOrdered: (bucket) => reads.whenOrdered(bucket),
      whenApplied: () => this.#whenApplied(),
      scan: (bucket, range) => this.scan(bucket, range),
      write: (bucket, ops) => this.write(bucket, ops),
    });
    this.leases = new LoadLeases(engine, reads, this.#invalidations);
    this.#snapshots.registerTables(tables);
  }

  /** Returns the policy of a bucket. Callers should branch on the policy's capabilities, not on its name. */
  policy(bucket: string): Policy {
    return this.#engine.bucket(bucket).policy;
  }

  describe(name: string): BucketInfo {
    const bucket = this.#engine.bucket(name);
    return this.#engine.inspector.describeBucket(bucket, this.#ephemeral.countExpiring(bucket.name));
  }

  /** @param minBytes a value of at least this size may be returned as its bytes */
  read(
    name: string,
    key: string,
    budget?: ReadBudget,
    minBytes?: number,
  ): MaybePromise<StoredValue | undefined> {
    const bucket = this.#engine.bucket(name);
    if (!budget && this.#isReadableNow(bucket)) return this.#reads.reader.read(bucket, key, minBytes);
    return this.#readKey(bucket, key, budget, () => this.#reads.reader.read(bucket, key, minBytes));
  }

  /** Decodes the result of `read` for a caller in this process. */
  decode(text: string): unknown {
    return this.#reads.decode(text);
  }

  readMany(name: string, keys: readonly string[], budget?: ReadBudget): MaybePromise<(string | undefined)[]> {
    const bucket = this.#engine.bucket(name);
    return this.#readWhole(
      bucket,
      this.#charge(budget, (current: BucketState) => this.#reads.reader.readMany(current, keys)),
      { keys },
    );
  }

  entry(name: string, key: string, budget?: ReadBudget): MaybePromise<Row | undefined> {
    const bucket = this.#engine.bucket(name);
    return this.#readKey(bucket, key, budget, () => this.#reads.reader.entry(bucket, key));
  }

  siblings(name: string, key: string, budget?: ReadBudget): MaybePromise<Siblings> {
    const bucket = requireFeature(this.#engine, name, 'siblings', USE_PLAIN_GET);
    return this.whenReadable(
      bucket,
      this.#charge(budget, () => this.#reads.reader.siblings(bucket, key)),
    );
  }

  members(name: string, key: string, range: SetMemberRange, budget?: ReadBudget): MaybePromise<Page<string>> {
    const bucket = requireFeature(this.#engine, name, 'sets', USE_PLAIN_GET);
    return this.#readWhole(
      bucket,
      this.#charge(budget, () => this.#reads.reader.members(bucket, key, range)),
      { keys: [key] },
    );
  }

  has(name: string, key: string, budget?: ReadBudget): MaybePromise<boolean> {
    const bucket = this.#engine.bucket(name);
    return this.#readKey(bucket, key, budget, () => this.#reads.reader.has(bucket, key));
  }

  hasMember(name: string, key: string, member: string, budget?: ReadBudget): MaybePromise<boolean> {
    const bucket = requireFeature(this.#engine, name, 'sets', USE_PLAIN_GET);
    const sets = this.#getBucketEngine(bucket);
    if (!budget && sets instanceof SetEngine && sets.isIdle) {
      return this.#reads.reader.hasMember(bucket, key, member);
    }
    const read = this.#charge(budget, () => this.#reads.reader.hasMember(bucket, key, member));
    return sets instanceof SetEngine
      ? sets.whenApplied({ keys: [key] }, read)
      : this.whenReadable(bucket, read);
  }

  countMembers(name: string, key: string, budget?: ReadBudget): MaybePromise<number> {
    const bucket = requireFeature(this.#engine, name, 'sets', USE_PLAIN_GET);
    return this.#readKey(bucket, key, budget, () => this.#reads.reader.countMembers(bucket, key));
  }

  count(name: string, range: CountRange, budget?: ReadBudget): MaybePromise<number> {
    const read = (current: BucketState): MaybePromise<number> => {
      const building = this.#reads.whenSearchable(current.name, range.tag);
      if (building) return building.then(() => this.count(name, range, budget));
      return this.#reads.reader.count(current, range);
    };
    return this.#readWhole(this.#engine.bucket(name), this.#charge(budget, read), { range });
  }

  scan(name: string, range: ScanRange, budget?: ReadBudget): MaybePromise<Page<Row>> {
    const bucket = this.#engine.bucket(name);
    const read = (current: BucketState): MaybePromise<Page<Row>> => {
      const building = range.conflicts ? undefined : this.#reads.whenSearchable(bucket.name, range.tag);
      // Start over after the build, because a leader bucket may no longer be readable by then.
      if (building) return building.then(() => this.scan(name, range, budget));
      return this.#reads.reader.scan(current, range);
    };
    // Only a bulk delete scans expired keys. It may see part of a batch, because it returns no data, and it
    // must be able to free memory at a peer that cannot catch up.
    if (range.withExpired) return this.whenReadable(bucket, () => read(bucket), { range });
    return this.#readWhole(bucket, this.#charge(budget, read), { range });
  }

  /** Like `scanSizes`, for one key. @param after a member, if the key is a set */
  measure(name: string, key: string, after?: string): MaybePromise<KeySize> {
    const bucket = this.#engine.bucket(name);
    return this.whenReadable(bucket, () => this.#reads.reader.measure(bucket, key, after));
  }

  /** It may see part of a batch, because it must also work at a peer that is too full to catch up. */
  scanSizes(name: string, range: Omit<ScanRange, 'from'>): MaybePromise<Page<KeySize>> {
    const bucket = this.#engine.bucket(name);
    return this.whenReadable(bucket, () => {
      const building = this.#reads.whenOrdered(bucket.name);
      if (building) return building.then(() => this.scanSizes(name, range));
      return this.#reads.reader.scanSizes(bucket, range);
    });
  }

  /** Wraps a read, so that its budget is checked after any wait. */
  #charge<A extends unknown[], T>(
    budget: ReadBudget | undefined,
    read: (...args: A) => T,
  ): (...args: A) => T {
    if (!budget) return read;
    return (...args) => this.#reads.reader.withBudget(budget, () => read(...args));
  }

  /** A set consists of several stored keys. */
  #readKey<T>(
    bucket: BucketState,
    key: string,
    budget: ReadBudget | undefined,
    read: () => MaybePromise<T>,
  ): MaybePromise<T> {
    const charged = this.#charge(budget, read);
    if (bucket.policy.storesSetMembers) return this.#readWhole(bucket, charged, { keys: [key] });
    return this.whenReadable(bucket, charged, { keys: [key] });
  }

  /** Whether `whenReadable` would run a read at once. Such a read needs no closure. */
  #isReadableNow({ policy }: BucketState): boolean {
    return !policy.usesConsensus && !policy.storesSetMembers && !this.#engine.hasUnappliedWrites;
  }

  /** Runs a read of several keys once it cannot show part of a batch. @throws `CATCHING_UP` */
  #readWhole<T>(
    bucket: BucketState,
    read: (current: BucketState) => MaybePromise<T>,
    readSet: ReadSet,
  ): MaybePromise<T> {
    if (bucket.policy.usesConsensus) return this.whenReadable(bucket, () => read(bucket));
    const attempt = (): MaybePromise<T> => {
      // The store may have been reopened during the wait.
      const current = this.#engine.bucket(bucket.name);
      const error = findRepairError(this.#engine, current);
      if (error) throw error;
      return read(current);
    };
    return retryWhileCatchingUp(() => this.whenReadable(bucket, attempt, readSet));
  }

  /**
   * Runs `read` once all earlier writes to the bucket are visible to reads, and at once if none is pending.
   * @param readSet what the read accesses. If it lists keys, the read sees no later write of them.
   */
  whenReadable<T>(
    bucket: BucketState,
    read: () => MaybePromise<T>,
    readSet: ReadSet = ALL_KEYS,
  ): MaybePromise<T> {
    const { name, policy } = bucket;
    if (policy.usesConsensus) return this.#consensus.bucket(name).whenReadable(read);
    const sets = policy.storesSetMembers ? this.#getBucketEngine(bucket) : undefined;
    if (sets instanceof SetEngine) return sets.whenReadable(readSet, read);
    const keys = 'keys' in readSet ? readSet.keys : undefined;
    return andThen(this.#engine.whenApplied(keys), read);
  }

  readBarrier(bucket: string, keys?: readonly string[], timeoutMs?: number): Promise<unknown> {
    return this.#consensus.bucket(bucket).readBarrier(keys && { keys }, timeoutMs);
  }

  /** Takes a snapshot of all buckets. The caller must end it. @throws `LIMIT_REACHED` */
  async snapshot(): Promise<SnapshotHandle> {
    await this.#whenApplied();
    if (this.#consensus.buckets.size > 0) await this.#consensus.waitUntilReadable();
    // If a bucket is still catching up, only reads of that bucket fail. The rest of the snapshot is usable.
    const findError = (name: BucketName): RumeurError | undefined =>
      findCopyError(this.#engine, name) ??
      this.#consensus.buckets.get(name)?.readError ??
      findRepairError(this.#engine, this.#engine.bucket(name));
    const readErrors = new Map<string, RumeurError | undefined>();
    for (const { name } of this.#engine.buckets()) readErrors.set(name, findError(name));
    return this.#snapshots.take(readErrors);
  }

  /**
   * Writes the ops as one atomic commit, and resolves when the commit has the configured durability.
   *
   * In a bucket of sets, only deletes are accepted. A set is deleted in commits of 1,000 members, so an error
   * or a crash can leave some members behind. Only the members known to this peer are deleted.
   * @param options the options of the call, which may send the write to the decider. A leader bucket uses the
   *   timeout, and `acks: 1` to acknowledge the write as soon as the leader has it on disk.
   * @returns one result for each op, in order
   */
  write(name: string, ops: readonly RawWriteOp[], options?: CommitOptions): Promise<WriteResult[]> {
    const decideBy = findDecisionDeadline(options);
    if (decideBy !== undefined) return this.#dependencies.getDecider().submit(name, { ops }, decideBy);
    const bucket = this.#engine.bucket(name);
    requireRecordSupport(this.#engine, bucket, ops);
    const bucketEngine = this.#getBucketEngine(bucket);
    const withOwnTtls = ops.some(hasMetadata) ? this.#resolveTtls(name, ops) : ops;
    const resolved = applyDefaultTtl(this.#engine, name, withOwnTtls);
    const written =
      bucketEngine instanceof GossipEngine
        ? bucketEngine.write(resolved)
        : bucketEngine.write(resolved.map(toTextOp), options);
    this.pendingValues.trackOps(name, ops, written);
    return written;
  }

  /** Writes ops of any kind to several gossip buckets at this peer, all together or not at all. */
  commit(
    parts: readonly { bucket: BucketName; ops: readonly WriteOp[] }[],
  ): Promise<(readonly OpResult[])[]> {
    const resolved = parts.map(({ bucket, ops }) => ({
      bucket,
      ops: applyDefaultTtl(
        this.#engine,
        bucket,
        ops.flatMap((op) => this.#resolveOp(bucket, op)),
      ),
    }));
    const written = this.#dependencies.latency.track(this.#engine.commit(resolved));
    for (const { bucket, ops } of parts) this.pendingValues.trackOps(bucket, ops, written);
    return written;
  }

  #resolveOp(bucket: BucketName, op: WriteOp): readonly RawWriteOp[] {
    if ('patch' in op) requireFeature(this.#engine, bucket, 'patches');
    if (!('increment' in op)) return hasMetadata(op) ? this.#resolveTtls(bucket, [op]) : [op];
    requireFeature(this.#engine, bucket, 'counters');
    const expiresAt = resolveExpiry(op, this.#engine.now());
    return [expiresAt === undefined ? op : { ...op, expiresAt }];
  }

  #resolveTtls(bucket: string, ops: readonly RawWriteOp[]): readonly RawWriteOp[] {
    if (ops.some((op) => 'owner' in op)) {
      requireFeature(this.#engine, bucket, 'ephemeral', 'write a key that is not ephemeral');
    }
    requireFeature(this.#engine, bucket, 'metadata', 'write without tags and a TTL');
    const now = this.#engine.now();
    return ops.map((op) => {
      const expiresAt = resolveExpiry(op, now);
      const expiry = expiresAt === undefined ? undefined : { expiresAt };
      // Keep `ttlMs` in the op, because the fingerprint of an idempotent request is computed from it. The
      // fingerprint cannot use `expiresAt`, which differs on each retry. `Object.assign` is about nine times
      // faster here than a spread.
      const resolved = Object.assign({}, op, expiry);
      const isSet = 'value' in op && op.value !== null;
      const canExpire = isSet || 'touch' in op;
      if (!canExpire) Reflect.deleteProperty(resolved, 'expiresAt');
      return resolved;
    });
  }

  /**
   * @param by a safe integer, negative to decrement
   * @throws `OUT_OF_BOUNDS`; `VALUE_INVALID` if the sum would not be a safe integer
   */
  increment(name: string, key: string, by: number, options?: IncrementOptions): Promise<IncrementResult> {
    const bucket = requireFeature(this.#engine, name, 'counters');
    const decideBy = findDecisionDeadline(options);
    if (decideBy !== undefined) {
      const { ttlMs, expiresAt, min, max, clamp, idempotencyKey } = options ?? {};
      const increment = { key, increment: by, ttlMs, expiresAt, min, max, clamp, idempotencyKey };
      return this.#dependencies.getDecider().submit(name, { increment }, decideBy);
    }
    const [op] = applyDefaultTtl(this.#engine, name, [this.#buildIncrement(key, by, options)]);
    return this.#getBucketEngine(bucket).increment(op as IncrementOp, options);
  }

  #buildIncrement(key: string, increment: number, options: IncrementOptions = {}): IncrementOp {
    const { ttlMs, expiresAt } = options;
    const op = { key, increment, ...parseBounds(options) };
    if (ttlMs === undefined && expiresAt === undefined) return op;
    const expiry = parseWriteOptions({ ttlMs, expiresAt });
    const resolved = resolveExpiry(expiry, this.#engine.now());
    return { ...op, ...expiry, ...(resolved !== undefined && { expiresAt: resolved }) };
  }

  /** Adds or removes members of a set in one commit, and returns how many of them have changed. */
  changeSetMembers(name: string, op: SetMembersOp, options: CommitOptions = {}): Promise<number> {
    const bucket = requireFeature(this.#engine, name, 'sets');
    const { idempotencyKey } = options;
    const decideBy = findDecisionDeadline(options);
    if (decideBy !== undefined) {
      return this.#dependencies.getDecider().submit(name, { members: { ...op, idempotencyKey } }, decideBy);
    }
    const [resolved = op] = applyDefaultTtl(this.#engine, name, [op]);
    const written = this.#getBucketEngine(bucket).changeSetMembers(resolved, idempotencyKey);
    const bytes = op.members.reduce((total, { length }) => total + length, 0);
    this.pendingValues.track(name, op.key, bytes, written);
    return written;
  }

  /**
   * Deletes the values on this peer that match the filter. If an older write that matches the filter arrives
   * later from another peer, it is deleted on arrival.
   * @returns the number of values deleted at this peer
   * @throws `LIMIT_REACHED` if the bucket keeps too many rules
   */
  invalidate(name: string, filter: InvalidateFilter): Promise<number> {
    const bucket = requireFeature(this.#engine, name, 'metadata', 'delete the keys with clear');
    return this.#getBucketEngine(bucket).runBulkDelete(() => this.#invalidations.invalidate(bucket, filter));
  }

  /**
   * Call this before clearing a range, and call the result with its last deletes. It deletes the earlier writes that have not
   * arrived yet. Returns `undefined` if the policy has no such writes, or no deletes.
   */
  prepareClearRule(name: string, range: RuleFilter): (() => Promise<void>) | undefined {
    const bucket = this.#engine.bucket(name);
    return bucket.policy.erase && this.#invalidations.prepareRule(bucket, range);
  }

  /** Returns the number of values that `invalidate` would delete at this peer. */
  async countMatches(name: string, filter: InvalidateFilter): Promise<number> {
    const bucket = requireFeature(this.#engine, name, 'metadata', 'delete the keys with clear');
    if (bucket.policy.usesConsensus) await this.readBarrier(name);
    return this.#invalidations.count(bucket.name, filter);
  }

  /**
   * Waits until `wanted` peers, counting the local peer, have all writes of `target` on disk. Gives up after
   * `withinMs`.
   */
  async confirm(
    name: string,
    target: QuorumTarget,
    wanted: Quorum,
    withinMs: number,
  ): Promise<QuorumOutcome> {
    const bucket = this.#engine.bucket(name);
    const dots = await this.#findDotsToConfirm(bucket, target);
    const reply = await this.#engine.request({
      kind: 'confirm',
      bucket: bucket.name,
      dots,
      wanted,
      withinMs,
    });
    const { inspector, placement } = this.#engine;
    const holders = reply.holders.map((peer) => inspector.identifyPeer(peer));
    if (reply.isReached) return { ...reply, holders, missing: [] };

    const quorumPeers = findQuorumPeers(placement, bucket.name);
    const missing = inspector
      .members()
      .filter(({ id }) => quorumPeers.has(id) && !reply.holders.includes(id));
    const failure = { ...reply, holders, missing };
    if (getZoneCount(wanted) === undefined) return failure;
    const zones = { confirmed: listZones(placement, reply.holders), all: listZones(placement, quorumPeers) };
    return { ...failure, zones };
  }

  async #findDotsToConfirm(bucket: BucketState, target: QuorumTarget): Promise<VersionVector> {
    const collect = (): Promise<VersionVector> => collectDots(this.#reads.reader, bucket, target);
    try {
      if (target.keys.length === 0) return await collect();
      // `target.keys` lists the keys that the request left unchanged. For those keys, the writes to confirm are
      // the ones currently stored, so they must be looked up. Before that lookup, a follower must catch up to
      // the state in which the leader evaluated the request.
      return await this.whenReadable(bucket, collect, { keys: target.keys });
    } catch (thrown) {
      if (bucket.copy !== 'leaving') throw thrown;
      // A leaving copy cannot be read. The new holders get all of its writes, which include the target.
      const dots = bucket.vector.clone();
      if (!bucket.policy.usesConsensus) return dots;
      const { position } = this.#engine.consensusState(bucket.name);
      if (position) dots.add(position.writerId, 1, position.seq);
      return dots;
    }
  }

  onChanges(list: ChangeList): void {
    this.#reads.recordChanges(list);
    this.#snapshots.recordChanges(list);
  }

  onCollect(list: ChangeList): void {
    this.#reads.recordCollected(list);
  }

  onDelivery(delivery: Delivery): void {
    if ('rules' in delivery) void this.#invalidations.applyRules(delivery);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    if (after === 'serving') this.#invalidations.observe(bucket);
    const isWiped = after === undefined;
    if (!isWiped) return;
    this.#bucketEngines.delete(bucket);
    this.#reads.forget(bucket);
    this.#invalidations.forget(bucket);
    this.#snapshots.forget(bucket, createNotServingError(this.#engine.placement.catalog, bucket));
  }

  /**
   * Returns the engine of a bucket. Call `requireFeature` before using any of the engine's optional methods.
   */
  #getBucketEngine({ name }: BucketState): Required<BucketEngine> {
    let bucketEngine = this.#bucketEngines.get(name);
    if (!bucketEngine) {
      // Look up the bucket again, because the caller's `BucketState` may belong to a dropped copy.
      bucketEngine = createBucketEngine(this.#engine.bucket(name), this.#dependencies);
      this.#bucketEngines.set(name, bucketEngine);
    }
    return bucketEngine as Required<BucketEngine>;
  }

  /**
   * Waits until all queued writes have been applied.
   * @throws if the engine has failed, because the queued writes are then lost
   */
  #whenApplied(): Promise<void> | undefined {
    const { failure } = this.#engine;
    if (failure) throw failure;
    return this.#engine.whenApplied();
  }
}

const hasMetadata = (op: RawWriteOp): boolean =>
  op.ttlMs !== undefined || op.expiresAt !== undefined || 'tags' in op || 'owner' in op;

function createBucketEngine(bucket: BucketState, dependencies: KvDependencies): BucketEngine {
  const { name, policy } = bucket;
  const { engine, latency, consensus } = dependencies;
  if (policy.usesConsensus) return new ConsensusEngine(consensus.bucket(name), engine, latency);
  if (policy.storesSetMembers) return new SetEngine(bucket, dependencies);
  const gossip = new GossipEngine(name, engine, latency);
  if (policy.keepsSiblings) return new SiblingsEngine(bucket, gossip, dependencies);
  return gossip;
}

/**
 * The default bucket engine: it applies a write at this peer, and the replica broadcasts it.
 * `SiblingsEngine` wraps it.
 */
class GossipEngine implements BucketEngine {
  readonly #bucket: BucketName;
  readonly #engine: Engine;
  readonly #latency: LatencyTracker;

  constructor(bucket: BucketName, engine: Engine, latency: LatencyTracker) {
    this.#bucket = bucket;
    this.#engine = engine;
    this.#latency = latency;
  }

  write(ops: readonly RawWriteOp[]): Promise<WriteResult[]> {
    return this.#latency.track(this.#engine.write(this.#bucket, ops, toWriteResults));
  }

  increment(op: IncrementOp, options?: CommitOptions): Promise<IncrementResult> {
    const ops = withIdempotencyKey([op], options?.idempotencyKey);
    const write = (): Promise<IncrementResult> => this.#engine.write(this.#bucket, ops, toIncrementResult);
    if (options?.idempotencyKey === undefined) return this.#latency.track(write());
    const result = retryWhileCatchingUp(write, getRemainingMs(options));
    return this.#latency.track(Promise.resolve(result));
  }

  async runBulkDelete(run: () => Promise<number>): Promise<number> {
    const count = await run();
    // A key may have been skipped because an earlier delete removed it, and that delete may not be on disk
    // yet. Submit a write with no ops, which resolves only after the earlier writes have been flushed.
    return this.#engine.write(this.#bucket, [], () => count);
  }
}

function toIncrementResult([result]: readonly OpResult[]): IncrementResult {
  if (!result?.entry || result.sum === undefined) {
    throw new RumeurError('INTERNAL', 'the increment returned no result');
  }
  const { sum, expiresAt, entry } = result;
  return { value: sum, ...(expiresAt !== undefined && { expiresAt }), ...formatWriteId(entry) };
}

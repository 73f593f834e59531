/*
 * The operation `compact`, for a running and for a stopped peer. See "Compaction on request" in
 * docs/internals/storage.md.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CompactionResult } from '../contract/schemas/compaction.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { PeerId } from '../model/base/ids.ts';
import type { Cell } from '../model/cell.ts';
import type { LeaderOp } from '../model/consensus/leader-command-types.ts';
import { findErasure } from '../model/find-erasure.ts';
import { isInternalRecordKey } from '../model/idempotency-record-keys.ts';
import type { LocalOp } from '../model/write-op.ts';
import type { BucketState } from '../replica/core/bucket-state.ts';
import { readClusterTime } from '../replica/core/clock-offset.ts';
import type { Replica } from '../replica/replica.ts';
import { listRuleErasures } from '../replica/state/erase-late-write.ts';
import { mayApplyRules } from '../replica/sync/may-apply-rules.ts';
import { runCooperatively } from '../storage/run-cooperatively.ts';
import type { Store, StoreSizes } from '../storage/store-types.ts';
import { listUserBuckets } from './inspection/bucket-status.ts';
import { KeptDataSurvey } from './inspection/kept-data-survey.ts';
import type { ReplicaLoop } from './replica-loop.ts';

/** A live member announces a delete within two intervals. Without a link to it, each relay waits for a heartbeat. */
const AWAITED_INTERVALS = 6;
const POLL_MS = 100;
/** How many tombstones are written at once. It leaves room for the writes of clients. */
const WRITES_PER_PAGE = 128;
const LEADER_TIMEOUT_MS = 3_000;
const NO_SIZES: StoreSizes = { fileBytes: 0, liveBytes: 0, freeBytes: 0 };

/** The link of a running peer to its cluster. */
export interface ClusterAccess {
  /** Fetches the current writes of the other peers, and returns those that have answered. */
  catchUp(): Promise<ReadonlySet<PeerId>>;
  /** Whether this peer may still write. It must not once it has begun to hand over its writes. */
  mayWrite(): boolean;
}

export interface CompactionTarget {
  readonly replica: Replica;
  readonly loop: ReplicaLoop;
  readonly store: Store;
  readonly wallClock: () => number;
  /** `undefined` for a stopped peer. */
  readonly cluster: ClusterAccess | undefined;
}

export const createUnrepairedError = (): RumeurError =>
  new RumeurError('INVALID_STATE', 'cannot compact a store whose recovery from corruption has not finished', {
    hint: 'let the peer run until "status" shows that it has recovered, and compact it then',
  });

/**
 * Removes from the files what was deleted, replaced or expired before the call, and reports what must stay. Do not
 * run two calls for one store at the same time.
 * @throws RumeurError `DISK_FULL`, `DISK_FAILED`, `CLOSED`; `INVALID_STATE` while a corrupt store is recovered
 */
export async function compact(target: CompactionTarget): Promise<CompactionResult> {
  const { replica, loop, store, wallClock, cluster } = target;
  if (!replica.core.isRecovered) throw createUnrepairedError();
  await store.checkSpaceToCompact();
  const before = store.sizes() ?? NO_SIZES;
  const times = { now: performance.now(), wall: wallClock() };
  const startedAt = readClusterTime(replica.core, times);
  // Read this first. Every renewal of a value that has expired by then arrives with the catch-up.
  const expiredUpTo = replica.collector.readExpiredEverywhere(times);
  const live = (await cluster?.catchUp()) ?? new Set();
  await loop.pending.whenApplied();
  await applyPendingRules(target);
  const scope = { startedAt, expiredUpTo, live };
  let survey = await collect(target, scope);
  const hasErased = survey.hasValues && (await eraseHiddenValues(target, expiredUpTo));
  if (hasErased) survey = await collect(target, scope);
  // The collection has added keys to the removal histories, so this step must follow the last survey.
  await loop.request({ kind: 'prepareRewrite' });
  const { damagedFiles } = await store.eraseObsolete();
  return { before, after: store.sizes() ?? NO_SIZES, kept: survey.list(), damagedFiles };
}

interface CollectionScope {
  /** When the call began, in milliseconds since 1970. */
  readonly startedAt: number;
  /** The values that have expired by this time have done so at every peer whose clock is known. */
  readonly expiredUpTo: number;
  readonly live: ReadonlySet<PeerId>;
}

/** Collects what GC consent allows. It waits briefly for the consent of live members. */
async function collect(
  { replica, loop, wallClock }: CompactionTarget,
  { startedAt, expiredUpTo, live }: CollectionScope,
): Promise<KeptDataSurvey> {
  const { members, collector } = replica;
  const deadline = performance.now() + AWAITED_INTERVALS * collector.announcementIntervalMs;
  const vectors = new Map(listUserBuckets(replica.core).map(({ name, vector }) => [name, vector.clone()]));
  for (;;) {
    const { version } = members;
    await loop.request({ kind: 'collect', expiredUpTo });
    const survey = new KeptDataSurvey(replica, { vectors, startedAt, live, wallClock });
    await runCooperatively(survey.run(), () => throwIfFailed(loop));
    if (!survey.awaitsOnlyLiveMembers) return survey;
    while (members.version === version && performance.now() < deadline) {
      await sleep(POLL_MS);
      throwIfFailed(loop);
    }
    if (performance.now() >= deadline) return survey;
  }
}

function throwIfFailed({ failure }: ReplicaLoop): undefined {
  if (failure) throw failure;
  return undefined;
}

/**
 * Replaces each value that no reader sees, but that must not be collected yet, with a tombstone.
 * @returns whether it has tried any write
 */
async function eraseHiddenValues(target: CompactionTarget, expiredUpTo: number): Promise<boolean> {
  let hasTried = false;
  for (const bucket of listUserBuckets(target.replica.core)) {
    const findOps: FindOps = (cell) => {
      const op = findErasure(bucket.policy, cell, expiredUpTo);
      if (!op) return [];
      hasTried = true;
      return [op];
    };
    if (canWrite(target, bucket)) await eraseInBucket(target, bucket, findOps);
  }
  return hasTried;
}

/** The peer would apply these rules within seconds, and a stopped one only after its next start. */
async function applyPendingRules(target: CompactionTarget): Promise<void> {
  const { replica, loop } = target;
  for (const bucket of listUserBuckets(replica.core)) {
    const rules = bucket.rules.listIndexedPending();
    if (rules.length === 0 || !mayApplyRules(replica.core, bucket)) continue;
    const { unindexedUpTo } = bucket.rules;
    const isErased = await eraseInBucket(target, bucket, (cell) => listRuleErasures(bucket, cell));
    const hasIndexShrunk = bucket.rules.unindexedUpTo !== unindexedUpTo;
    if (isErased && !hasIndexShrunk) loop.enqueue({ kind: 'rulesApplied', bucket: bucket.name, rules });
  }
}

type FindOps = (cell: Cell) => readonly LocalOp[];

/** Writes the ops of every key. Returns false if the bucket accepts no writes now. */
async function eraseInBucket(
  target: CompactionTarget,
  bucket: BucketState,
  findOps: FindOps,
): Promise<boolean> {
  const keys = target.store.view.listAllKeys?.(bucket.name) ?? [];
  const remaining = keys[Symbol.iterator]();
  for (;;) {
    const page = listErasures(target, bucket, remaining, findOps);
    const ops = await runCooperatively(page, () => throwIfFailed(target.loop));
    if (ops.length === 0) return true;
    const isAccepted = canWrite(target, bucket) && (await writeErasures(target, bucket, ops));
    if (!isAccepted) return false;
  }
}

function canWrite({ replica, cluster }: CompactionTarget, bucket: BucketState): boolean {
  if (replica.core.buckets.get(bucket.name) !== bucket || bucket.copy !== 'serving') return false;
  // A stopped peer has no leader.
  return cluster ? cluster.mayWrite() : !bucket.policy.usesConsensus;
}

/** Returns the ops for the next page of keys. */
function* listErasures(
  { store }: CompactionTarget,
  { name, policy }: BucketState,
  keys: Iterator<string>,
  findOps: FindOps,
): Generator<undefined, LocalOp[]> {
  const ops: LocalOp[] = [];
  while (ops.length < WRITES_PER_PAGE) {
    const key = keys.next();
    if (key.done === true) break;
    const cell = store.view.get(name, key.value);
    const isUserKey = cell.length > 0 && !isInternalRecordKey(key.value) && !policy.isReserved?.(key.value);
    if (isUserKey) ops.push(...findOps(cell));
    yield;
  }
  return ops;
}

/**
 * Writes each op on its own, because a key that has a new value refuses its op.
 * @returns false if the bucket accepts no writes now. The next survey then reports its values.
 */
async function writeErasures(
  { loop }: CompactionTarget,
  { name, policy }: BucketState,
  ops: readonly LocalOp[],
): Promise<boolean> {
  const write = (op: LocalOp): Promise<unknown> => {
    if (!policy.usesConsensus) return loop.write(name, [op]);
    const command = { do: 'write', ops: [op as LeaderOp], leaderOnlyAck: false, forward: true } as const;
    return loop.command(name, command, LEADER_TIMEOUT_MS);
  };
  const outcomes = await Promise.allSettled(ops.map(write));
  const failures = outcomes.filter((outcome) => outcome.status === 'rejected');
  const codes = failures.map(({ reason }) => toRumeurError(reason).code);
  return codes.every((code) => code === 'PRECONDITION_FAILED' || code === 'KEY_LOCKED');
}

/**
 * Limits what the subjects of JWTs store. The peer that executes a write checks it against its own copies, so
 * nothing is stored or exchanged for this, and a restart loses nothing.
 *
 * The keys under one write grant form an *area*. With `{sub}`, an area belongs to one subject, and otherwise all
 * subjects share it. The peer counts an area when it is first written. It then adds what each write adds, and
 * counts again to learn of deletes, expiries and the writes of other peers.
 *
 * An estimate may admit a write, but never refuses one. A write that seems not to fit waits for the pending
 * writes of its area, for the leader's commits and for a new count. If that takes too long, its error is retryable.
 */
import QuickLRU from 'quick-lru';
import type { Config } from '../../config/config.ts';
import { sleep } from '../../plumbing/async/abort.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { SpecWithTraits } from '../../contract/operations/operation-table.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { listFieldChanges } from '../../contract/patch-fields.ts';
import type { PatchOptions } from '../../contract/types/options.ts';
import { changeFields } from '../../model/base/change-fields.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { Cell } from '../../model/cell.ts';
import { excludeIdempotencyRecords } from '../../model/idempotency-record-keys.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { PRESENT, toSetMemberKey } from '../../model/policies/set.ts';
import { covers, type Grant, SOME_KEY } from '../../model/security/grant.ts';
import { filterVisible, type ReadClock } from '../../model/ttl.ts';
import type { StoredValue } from '../../model/base/stored-value.ts';
import {
  checkPrecondition,
  estimateOpSize,
  type IncrementOp,
  type PatchOp,
  type PutOp,
  type RawPutOp,
} from '../../model/write-op.ts';
import { dotToText } from '../../model/vector/dot.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Engine } from '../../runtime/engine.ts';
import { getRemainingMs } from '../call-waits.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import type { WaitingCall, WaitingCalls } from '../waiting-calls.ts';
import { measureEntries } from '../kv/reads/rows.ts';
import { checkKeptTags } from './end-user-rules.ts';
import {
  add,
  findExceeded,
  type Growth,
  type KeyChange,
  NO_USAGE,
  StorageArea,
  type StoredKey,
  type Usage,
} from './storage-area.ts';
import { listMembers, resolveLayers } from '../../model/consensus/set-layers.ts';

const MAX_AREAS = 16_384;
/** A deleted or expired key stays in the heap until it is collected. An area has this much extra room for those. */
const MAX_DELETED_KEYS = 10_000;
const RECOUNT_AFTER_MS = 5000;
/** How long a write without `timeoutMs` may wait to learn whether it fits. With the default cap, a count is at most 2 s away. */
const MAX_ROOM_WAIT_MS = 3000;

/** A call of a subject, with its parsed arguments. */
interface SubjectCall extends WaitingCall {
  readonly caller: WaitingCall['caller'] & {
    readonly auth: { readonly subjectGrants?: readonly Grant[] | undefined };
  };
  readonly operation: SpecWithTraits;
}

type CountedOp = RawPutOp | IncrementOp | Pick<PatchOp, 'key' | 'patch'>;

/** What an op will store. For a patch, `fields` is the text of the fields that it sets. */
type PredictedPut = RawPutOp & { readonly fields?: string };

/** One try to admit a call. Times are from `performance.now`. */
interface Attempt {
  readonly arrivedAt: number;
  /** Set if the call has just waited for the writes that were pending or committed at this time. */
  readonly settledSince?: number;
}

export class SubjectStorage {
  /** The size of the subjects' writes that have not ended. */
  readonly pendingBytes: FairShare;
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #clock: ReadClock;
  readonly #cap: Usage;
  /** The map keeps up to twice its `maxSize`. */
  readonly #areas = new QuickLRU<string, StorageArea>({ maxSize: MAX_AREAS / 2 });
  readonly #calls: WaitingCalls;
  /** The running wait of each subject, by caller id. Each entry belongs to a pending request. */
  readonly #waiting = new Map<string | undefined, Promise<unknown>>();

  /** @param maxWriteBytes the limit on the pending writes of all callers */
  constructor(
    engine: Engine,
    reads: ReaderProvider,
    clock: ReadClock,
    calls: WaitingCalls,
    { limits }: Config,
    maxWriteBytes: number,
  ) {
    this.pendingBytes = new FairShare(maxWriteBytes);
    this.#engine = engine;
    this.#reads = reads;
    this.#clock = clock;
    this.#calls = calls;
    const { storedKeys, storedBytes } = limits.subject;
    this.#cap = { keys: storedKeys, bytes: storedBytes, indexed: storedKeys + MAX_DELETED_KEYS };
  }

  /**
   * Runs a subject's call on the keys of a bucket that this peer serves.
   * @throws `LIMIT_REACHED`, `MEMORY_FULL`, `OVERLOADED` or the errors of `checkKeptTags` for a write
   */
  run<R>(call: SubjectCall, start: () => MaybePromise<R>): MaybePromise<R> {
    if (call.operation.access === 'read') return start();
    return this.#run(call, start, { arrivedAt: call.heldAt ?? performance.now() });
  }

  #run<R>(call: SubjectCall, start: () => MaybePromise<R>, attempt: Attempt): MaybePromise<R> {
    // The writes of a subject share one wait, because each wait may cost a read barrier and a count.
    const waiting = this.#waiting.get(call.caller.auth.callerId);
    if (waiting) {
      return this.#runAfter(
        waitUntil(getDeadline(call, attempt), waiting).then(() => attempt),
        call,
        start,
      );
    }
    const bucket = this.#engine.bucket(getBucket(call.options));
    // A count needs the keys in order. The peer sorts a bucket only once, in short steps.
    const sorting = this.#reads.whenOrdered(bucket.name);
    if (sorting) {
      return this.#runAfter(
        this.#share(call, sorting).then(() => attempt),
        call,
        start,
      );
    }
    return this.#admit(call, bucket, start, attempt);
  }

  #runAfter<R>(wait: Promise<Attempt>, call: SubjectCall, start: () => MaybePromise<R>): Promise<R> {
    return this.#calls.holdUntil(call, wait, (attempt) => this.#run(call, start, attempt), {
      holdsKeys: true,
    });
  }

  /** Makes the subject's later writes wait until `wait` has ended. Its error fails only this call. */
  #share<T>({ caller }: SubjectCall, wait: Promise<T>): Promise<T> {
    const { callerId } = caller.auth;
    const ended = wait.finally(() => this.#waiting.delete(callerId));
    this.#waiting.set(callerId, Promise.allSettled([ended]));
    return ended;
  }

  #admit<R>(
    write: SubjectCall,
    bucket: BucketState,
    start: () => MaybePromise<R>,
    attempt: Attempt,
  ): Promise<R> {
    const ops = listOps(write, bucket.policy).map((op) => this.#predictPut(op, bucket));
    for (const op of ops as readonly PutOp[]) {
      if (!op.tags) continue;
      const cell = bucket.policy.resolve(this.#reads.reader.cell(bucket, op.key));
      checkKeptTags(op, filterVisible(cell, this.#clock));
    }
    const bytes = ops.reduce((total, op) => total + estimateOpSize(op), 0);
    const { callerId } = write.caller.auth;
    // Asking for twice the size keeps half of the space free even after one large write.
    if (!this.pendingBytes.hasRoom(callerId, 2 * bytes)) {
      throw new RumeurError('OVERLOADED', 'too many writes of clients with a JWT are waiting for the disk', {
        hint: 'retry, or send smaller writes',
      });
    }
    const overfillsSet = isLeaderSetAdd(write, bucket.policy) && this.#overfillsLeaderSet(write, bucket);
    if (overfillsSet && attempt.settledSince !== undefined) throw createCapError('keys', this.#cap.keys);
    const growths = this.#measureGrowths(write, bucket, ops);
    for (const [area, growth] of growths) {
      if (!overfillsSet && this.#hasRoom(area, growth, bucket, attempt)) continue;
      const counted = area.findSettledUsage(bucket.name, attempt.arrivedAt);
      const isCopyCurrent = counted !== undefined || attempt.settledSince !== undefined;
      if (isCopyCurrent) this.#checkPreconditions(write, bucket, ops);
      const exceeded = counted && findExceeded(counted, growth, this.#cap);
      if (exceeded) throw createCapError(exceeded, this.#cap[exceeded]);
      const settled = this.#settle(area, bucket, attempt, getDeadline(write, attempt));
      return this.#runAfter(this.#share(write, settled), write, start);
    }
    return this.#start(growths, callerId, bytes, start);
  }

  #start<R>(
    growths: ReadonlyMap<StorageArea, Growth>,
    callerId: string | undefined,
    bytes: number,
    start: () => MaybePromise<R>,
  ): Promise<R> {
    for (const [area, growth] of growths) area.reserve(growth);
    this.pendingBytes.charge(callerId, bytes);
    const end = (hasSucceeded: boolean): void => {
      this.pendingBytes.charge(callerId, -bytes);
      const isReadable = this.#engine.state.error === undefined;
      for (const [area, growth] of growths) {
        area.pendingWrites.delete(ended);
        area.release(growth, hasSucceeded && isReadable);
      }
    };
    const run = async (): Promise<R> => start();
    const result = run();
    const ended = result.then(
      () => end(true),
      () => end(false),
    );
    for (const area of growths.keys()) area.pendingWrites.add(ended);
    return ended.then(() => result);
  }

  /** A pending write of the key may change the result of a patch, which `#measureGrowths` allows for. */
  #predictPut(op: CountedOp, bucket: BucketState): PredictedPut {
    if ('value' in op) return op;
    const { key } = op;
    if ('increment' in op) return { key, value: '' };
    const fields = changeFields(op, '{}');
    const current = this.#reads.reader.read(bucket, key);
    const isObject = typeof current === 'string' && current.startsWith('{');
    return { key, value: isObject ? changeFields(op, current) : fields, fields };
  }

  /** A count sees a set in a leader bucket as one key, so the cap applies to the members of each such set. */
  #overfillsLeaderSet({ args }: SubjectCall, bucket: BucketState): boolean {
    const [key, added] = args as [string, string[]];
    const [set] = filterVisible(resolveLayers(this.#reads.reader.cell(bucket, key)), this.#clock);
    const stored = set ? listMembers(set) : [];
    const { size } = new Set([...stored, ...added]);
    return size > stored.length && size > this.#cap.keys;
  }

  #measureGrowths(
    write: SubjectCall,
    bucket: BucketState,
    ops: readonly PredictedPut[],
  ): Map<StorageArea, Growth> {
    const { subjectGrants = [] } = write.caller.auth;
    const { usesConsensus, storesSetMembers } = bucket.policy;
    const name = toUserName(bucket.name);
    const changesByArea = new Map<StorageArea, Map<string, KeyChange>>();
    for (const op of ops) {
      const cell = this.#reads.reader.cell(bucket, op.key);
      // The grant covers the key of a set, and not always the store keys of its members.
      const key = typeof write.args[0] === 'string' ? write.args[0] : op.key;
      const grant = subjectGrants.find((candidate) => covers(candidate, 'write', name, key));
      if (!grant) throw new RumeurError('INTERNAL', 'no grant covers an authorized write');
      const area = this.#getArea(grant);
      const changes = changesByArea.getOrInsertComputed(area, () => new Map<string, KeyChange>());
      // The removal of an absent set member stores no tombstone.
      if (op.value === null && cell.length === 0 && storesSetMembers) continue;
      if (op.value !== null || cell.length === 0) this.#checkHeap();
      // Each op of a batch sees the earlier ones, so only the first op of a key can pin its stored value.
      const earlier = changes.get(op.key);
      const isPinned = earlier?.isPinned ?? (usesConsensus && this.#hasVersion(cell, op.ifVersion));
      const storedKey = { bucket: bucket.name, key: op.key };
      const stored = this.#measure(cell);
      const reserved = area.findReserved(storedKey);
      const before = earlier?.after ?? reserved ?? stored;
      // A write with a context may add a sibling, and replace nothing.
      const hasContext = (op.context ?? write.options.context) !== undefined;
      const keepsValue = hasContext || isLeaderSetAdd(write, bucket.policy);
      // After pending writes, a patch adds at most its fields.
      const queuedFields = (earlier ?? reserved) ? op.fields : undefined;
      const after = queuedFields
        ? predictUsage(before, { key: '', value: queuedFields }, true)
        : predictUsage(before, op, keepsValue);
      changes.set(op.key, { bucket: bucket.name, key: op.key, stored, after, isPinned });
    }
    const growths = new Map<StorageArea, Growth>();
    for (const [area, changes] of changesByArea) growths.set(area, area.measureGrowth([...changes.values()]));
    return growths;
  }

  #hasVersion(cell: Cell, version: string | null | undefined): boolean {
    if (typeof version !== 'string') return false;
    const current = filterVisible(cell, this.#clock).at(-1);
    return current !== undefined && dotToText(current) === version;
  }

  #measure(cell: Cell): Usage {
    const visible = filterVisible(resolveLayers(cell), this.#clock);
    return {
      keys: visible.length > 0 ? 1 : 0,
      bytes: measureEntries(visible),
      indexed: cell.length > 0 ? 1 : 0,
    };
  }

  /** The heap between the states `warning` and `full` is kept for the backend. Even a new TTL takes some. */
  #checkHeap(): void {
    if (this.#engine.inspector.memoryState === 'ok') return;
    throw new RumeurError(
      'MEMORY_FULL',
      'nothing was written: the heap is filling up, so a JWT may only delete',
      {
        hint: 'delete keys, or ask the operator for a larger heap',
      },
    );
  }

  /** Counts the area again if that is due and its budget allows it. */
  #hasRoom(area: StorageArea, growth: Growth, bucket: BucketState, { settledSince }: Attempt): boolean {
    const addsNothing = growth.added.bytes === 0 && Object.values(growth.net).every((amount) => amount <= 0);
    if (addsNothing) return true;
    const isSettled = settledSince !== undefined;
    // A follower may still have keys that the leader has deleted.
    const mayBeStale = bucket.policy.usesConsensus && !isSettled;
    const trusted = mayBeStale ? { ...growth, freed: NO_USAGE } : growth;
    const fits = (usage: Usage): boolean => findExceeded(usage, trusted, this.#cap) === undefined;
    const now = performance.now();
    // A count before the wait could not refuse the write, and would use up the budget for the one that can.
    const canDecide = isSettled || fits(area.reducedEstimate);
    const isDue = now - area.countedAt > RECOUNT_AFTER_MS || !fits(area.estimate);
    if (isDue && canDecide && area.countBudget.readyAt(now) <= now) {
      const usage = this.#count(area.grant);
      area.recordCount(usage, now);
      if (isSettled) area.settledCount = { since: settledSince, bucket: bucket.name, usage };
    }
    return fits(area.reducedEstimate);
  }

  /** A batch with an outdated version may fit once the client has read the keys again. */
  #checkPreconditions({ options }: SubjectCall, bucket: BucketState, ops: readonly RawPutOp[]): void {
    if (!bucket.policy.usesConsensus) return;
    const { reader } = this.#reads;
    const { idempotencyKey } = options;
    // The first attempt of a repeated write may have changed the versions itself.
    if (idempotencyKey !== undefined && reader.readRecords(bucket, idempotencyKey).length > 0) return;
    const checked = new Set<string>();
    for (const op of ops) {
      if (checked.has(op.key)) continue;
      checked.add(op.key);
      checkPrecondition(filterVisible(reader.cell(bucket, op.key), this.#clock), op as PutOp);
    }
  }

  /** Waits until a count can tell whether a write fits. @throws `OVERLOADED`, or the error of a read barrier */
  async #settle(
    area: StorageArea,
    bucket: BucketState,
    attempt: Attempt,
    deadline: number,
  ): Promise<Attempt> {
    const { arrivedAt } = attempt;
    // The first wait ignores the budget, because a pending delete may make room without a count.
    const isFirstWait = attempt.settledSince === undefined;
    const now = performance.now();
    const readyAt = isFirstWait ? now : area.countBudget.readyAt(now);
    if (readyAt >= deadline) throw createUndecidedError();
    if (readyAt > now) await sleep(Math.ceil(readyAt - now));
    const settledSince = performance.now();
    const writes = [...area.pendingWrites];
    if (bucket.policy.usesConsensus) {
      writes.push(this.#engine.propose(bucket.name, { do: 'read', keys: [] }, MAX_ROOM_WAIT_MS));
    }
    await waitUntil(deadline, Promise.all(writes));
    return { arrivedAt, settledSince };
  }

  #getArea(grant: Grant): StorageArea {
    const { bucket, key, isPrefix } = grant;
    const id = `${bucket}:${key}${isPrefix ? '*' : ''}`;
    const known = this.#areas.get(id);
    if (known) return known;
    const area = new StorageArea(grant, this.#measureKey);
    this.#areas.set(id, area);
    return area;
  }

  readonly #measureKey = ({ bucket, key }: StoredKey): Usage =>
    this.#measure(this.#engine.state.view.get(bucket, key));

  /** Counts an area in all buckets and shards of this peer. It stops early if the area is full. */
  #count(grant: Grant): Usage {
    const { view } = this.#engine.state;
    // The members of a set follow its key, after the character U+0000.
    const range = grant.isPrefix ? { prefix: grant.key } : { from: grant.key, to: `${grant.key}\u0001` };
    let usage = NO_USAGE;
    for (const { name } of this.#engine.buckets()) {
      if (!covers(grant, 'write', toUserName(name), SOME_KEY)) continue;
      // The write has waited only for its own bucket. A later count includes this one.
      const isSorting = this.#reads.whenOrdered(name) !== undefined;
      if (isSorting) continue;
      for (const cell of view.cells(name, excludeIdempotencyRecords(range))) {
        usage = add(usage, this.#measure(cell));
        if (usage.indexed > this.#cap.indexed) return usage;
      }
    }
    return usage;
  }
}

/** Returns the end of a write's waits, as a value of `performance.now()`. */
function getDeadline({ options }: SubjectCall, { arrivedAt }: Attempt): number {
  const now = performance.now();
  return now + getRemainingMs(options, arrivedAt + MAX_ROOM_WAIT_MS - now);
}

function waitUntil(deadline: number, work: Promise<unknown>): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(createUndecidedError()), deadline - performance.now());
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Returns what a key uses if the op succeeds. */
function predictUsage(before: Usage, op: RawPutOp, keepsValue: boolean): Usage {
  const kept = keepsValue ? before : NO_USAGE;
  if (op.value === null) return { ...kept, indexed: 1 };
  return { keys: 1, bytes: kept.bytes + measureEntries([op]), indexed: 1 };
}

/** A leader bucket stores a set as one array. */
const isLeaderSetAdd = ({ operation }: SubjectCall, { usesConsensus }: Policy): boolean =>
  usesConsensus && operation.traits?.effect === 'addMembers';

/** Describes a write as puts and deletes. The value of a counter is too small to matter. */
function listOps(
  { operation: { name, traits }, args, options }: SubjectCall,
  { storesSetMembers }: Policy,
): readonly CountedOp[] {
  const { ifVersion, remove } = options as Options & PatchOptions;
  const key = args[0] as string;
  const condition = ifVersion === undefined ? {} : { ifVersion };
  const listMemberOps = (value: StoredValue | null): RawPutOp[] =>
    (args[1] as string[]).map((member) => ({ key: toSetMemberKey(key, member), value }));
  switch (traits?.effect) {
    case 'batch':
      return args[0] as CountedOp[];
    case 'put':
      return [{ key, value: args[1] as StoredValue, ...condition }];
    case 'delete':
      return [{ key, value: null }];
    case 'increment':
      return [{ key, increment: 0 }];
    case 'addMembers':
      return storesSetMembers ? listMemberOps(PRESENT) : [{ key, value: JSON.stringify(args[1]) }];
    case 'removeMembers':
      return storesSetMembers ? listMemberOps(null) : [{ key, value: null }];
    case 'patch':
      return [{ key, patch: listFieldChanges(args[1] as string, remove) }];
    case 'renew':
    case 'lease':
    case undefined:
      throw new RumeurError('INTERNAL', `the storage cap of a JWT cannot count the operation "${name}"`);
  }
}

const createUndecidedError = (): RumeurError =>
  new RumeurError('OVERLOADED', 'nothing was written: the peer cannot tell yet whether the user has room', {
    hint: 'retry in a few seconds',
  });

function createCapError(dimension: keyof Usage, cap: number): RumeurError {
  if (dimension === 'indexed') {
    return new RumeurError(
      'OVERLOADED',
      `nothing was written: the user has ${cap} keys, including deleted ones`,
      {
        hint: 'retry once the peer has collected the deleted keys; `status` names any peer that delays this',
      },
    );
  }
  const setting = `limits.subject.${dimension === 'keys' ? 'storedKeys' : 'storedBytes'}`;
  return new RumeurError(
    'LIMIT_REACHED',
    `nothing was written: the user reached ${setting}, which is ${cap}`,
    {
      hint: 'delete keys, or raise the limit in the config of every peer',
    },
  );
}

/**
 * Limits what the subjects of JWTs store. The peer that executes a write checks it against its own copies, so
 * nothing is stored or exchanged for this, and a restart loses nothing.
 *
 * The keys under one write grant form an *area*. With `{sub}`, an area belongs to one subject, and otherwise all
 * subjects share it. The peer counts an area when it is first written. It then adds what each write adds, and
 * counts again to learn of deletes, expiries and the writes of other peers.
 */
import QuickLRU from 'quick-lru';
import type { Config } from '../../config/config.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { Action } from '../../contract/operation.js';
import { getBucket, type Options } from '../../contract/shared-options.js';
import { getOrCreate } from '../../model/base/collections.js';
import { RumeurError } from '../../model/base/errors.js';
import { FairShare } from '../../model/base/fair-share.js';
import type { BucketName } from '../../model/base/ids.js';
import { TokenBucket } from '../../model/base/token-bucket.js';
import type { Cell } from '../../model/cell.js';
import { excludeIdempotencyRecords } from '../../model/idempotency-record-keys.js';
import { toUserName } from '../../model/placement/stored-names.js';
import type { Policy } from '../../model/policies/policy.js';
import { PRESENT, toSetMemberKey } from '../../model/policies/set.js';
import { covers, type Grant, SOME_KEY } from '../../model/security/grant.js';
import { filterVisible, type ReadClock } from '../../model/ttl.js';
import type { StoredValue } from '../../model/base/stored-value.js';
import { estimateOpSize, type RawPutOp } from '../../model/write-op.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { Engine } from '../../runtime/engine.js';
import type { ReaderProvider } from '../kv/reads/reader-provider.js';
import { measureEntries } from '../kv/reads/rows.js';
import { findTraits } from '../../contract/operations/operation-table.js';

const MAX_AREAS = 16_384;
/** A deleted or expired key stays in the heap until it is collected. An area has this much extra room for those. */
const MAX_DELETED_KEYS = 10_000;
const RECOUNT_AFTER_MS = 5000;
/** Limits how many keys the counts of one area visit, because each write at the cap asks for a count. */
const COUNT_RATE = { burst: 100_000, perMs: 10 };
/** What a count costs even if it finds no key, in visited keys. */
const COUNT_OVERHEAD = 50;

/** `keys` counts the keys that have a value. `indexed` also counts the deleted and expired ones. */
type Usage = Record<'keys' | 'bytes' | 'indexed', number>;

/** The most that a key can use once its pending writes have ended. */
interface Reservation {
  readonly bucket: BucketName;
  readonly key: string;
  readonly usage: Usage;
  readonly writes: number;
}

/** What one write adds to an area. */
interface Growth {
  readonly added: Usage;
  readonly reservations: Map<string, Reservation>;
}

interface Area {
  readonly grant: Grant;
  /** The last count, plus the growth by the writes that it may have missed. */
  estimate: Usage;
  /** By bucket and key, so that concurrent writes of one key count once. */
  readonly reservations: Map<string, Reservation>;
  readonly countBudget: TokenBucket;
  countedAt: number;
}

/** A call of a subject, with its parsed arguments. */
interface SubjectCall {
  readonly auth: {
    readonly callerId?: string | undefined;
    readonly subjectGrants?: readonly Grant[] | undefined;
  };
  readonly operation: Action;
  readonly args: readonly unknown[];
  readonly options: Options;
}

const DIMENSIONS = ['keys', 'bytes', 'indexed'] as const;
const createUsage = (): Usage => ({ keys: 0, bytes: 0, indexed: 0 });

/** Adds to `total` by how much `after` exceeds `before`. */
function addGrowth(total: Usage, after: Usage, before = createUsage()): void {
  for (const name of DIMENSIONS) total[name] += Math.max(0, after[name] - before[name]);
}

function reserve(area: Area, { added, reservations }: Growth): void {
  addGrowth(area.estimate, added);
  for (const [id, reservation] of reservations) area.reservations.set(id, reservation);
}

function release(area: Area, { reservations }: Growth): void {
  for (const id of reservations.keys()) {
    const held = area.reservations.get(id);
    if (held && held.writes > 1) area.reservations.set(id, { ...held, writes: held.writes - 1 });
    else area.reservations.delete(id);
  }
}

export class SubjectStorage {
  /** The size of the subjects' writes that have not ended. */
  readonly pendingBytes: FairShare;
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #clock: ReadClock;
  readonly #cap: Usage;
  /** The map keeps up to twice its `maxSize`. */
  readonly #areas = new QuickLRU<string, Area>({ maxSize: MAX_AREAS / 2 });
  /** By caller id. Each entry belongs to a pending request. */
  readonly #waitingForSort = new Map<string, Promise<void>>();

  /** @param maxWriteBytes the limit on the pending writes of all callers */
  constructor(
    engine: Engine,
    reads: ReaderProvider,
    clock: ReadClock,
    { limits }: Config,
    maxWriteBytes: number,
  ) {
    this.pendingBytes = new FairShare(maxWriteBytes);
    this.#engine = engine;
    this.#reads = reads;
    this.#clock = clock;
    const { storedKeys, storedBytes } = limits.subject;
    this.#cap = { keys: storedKeys, bytes: storedBytes, indexed: storedKeys + MAX_DELETED_KEYS };
  }

  /**
   * Runs a subject's call on the keys of a bucket that this peer serves.
   * @throws `LIMIT_REACHED`, `MEMORY_FULL` or `OVERLOADED` for a write
   */
  run<R>(call: SubjectCall, start: () => MaybePromise<R>): MaybePromise<R> {
    const { callerId = '' } = call.auth;
    // Later calls must not overtake a write that waits.
    const waiting = this.#waitingForSort.get(callerId);
    if (waiting) return waiting.then(() => this.run(call, start));
    if (call.operation.access === 'read') return start();
    const bucket = this.#engine.bucket(getBucket(call.options));
    // A count needs the keys in order. The peer sorts a bucket only once, in short steps.
    const sorting = this.#reads.whenOrdered(bucket.name);
    if (!sorting) return this.#admit(call, bucket, start);
    const sorted = sorting.finally(() => this.#waitingForSort.delete(callerId));
    this.#waitingForSort.set(callerId, sorted);
    return this.run(call, start);
  }

  #admit<R>(write: SubjectCall, bucket: BucketState, start: () => MaybePromise<R>): Promise<R> {
    const ops = listOps(write, bucket.policy);
    const bytes = ops.reduce((total, op) => total + estimateOpSize(op), 0);
    const { callerId } = write.auth;
    // Asking for twice the size keeps half of the space free even after one large write.
    if (!this.pendingBytes.hasRoom(callerId, 2 * bytes)) {
      throw new RumeurError('OVERLOADED', 'too many writes of clients with a JWT are waiting for the disk', {
        hint: 'retry, or send smaller writes',
      });
    }
    if (isLeaderSetAdd(write, bucket.policy)) this.#checkLeaderSet(write, bucket);
    const growths = this.#measureGrowths(write, bucket, ops);
    for (const [area, { added }] of growths) this.#checkRoom(area, added);
    for (const [area, growth] of growths) reserve(area, growth);
    this.pendingBytes.charge(callerId, bytes);
    const run = async (): Promise<R> => start();
    return run().finally(() => {
      this.pendingBytes.charge(callerId, -bytes);
      for (const [area, growth] of growths) release(area, growth);
    });
  }

  /** A count sees a set in a leader bucket as one key, so the cap applies to the members of each such set. */
  #checkLeaderSet({ args }: SubjectCall, bucket: BucketState): void {
    const [key, added] = args as [string, string[]];
    const value = filterVisible(this.#reads.reader.cell(bucket, key), this.#clock).at(-1)?.value;
    const stored = value?.startsWith('[') ? (JSON.parse(value) as unknown[]) : [];
    const { size } = new Set([...stored, ...added]);
    if (size > stored.length && size > this.#cap.keys) throw createCapError('keys', this.#cap.keys);
  }

  /** Returns what a write adds to each area. A delete may fail, so only a count finds what it has freed. */
  #measureGrowths(write: SubjectCall, bucket: BucketState, ops: readonly RawPutOp[]): Map<Area, Growth> {
    const { subjectGrants = [] } = write.auth;
    const name = toUserName(bucket.name);
    // A write with a context may add a sibling, and replace nothing.
    const keepsValue = write.options.context !== undefined || isLeaderSetAdd(write, bucket.policy);
    const growths = new Map<Area, Growth>();
    for (const op of ops) {
      const cell = this.#reads.reader.cell(bucket, op.key);
      // The removal of an absent set member stores no tombstone.
      const addsNothing = op.value === null && (cell.length > 0 || bucket.policy.storesSetMembers);
      if (addsNothing) continue;
      this.#checkHeap();
      // The grant covers the key of a set, and not always the store keys of its members.
      const key = typeof write.args[0] === 'string' ? write.args[0] : op.key;
      const grant = subjectGrants.find((candidate) => covers(candidate, 'write', name, key));
      if (!grant) throw new RumeurError('INTERNAL', 'no grant covers an authorized write');
      const area = this.#getArea(grant);
      const growth = getOrCreate(growths, area, () => ({ added: createUsage(), reservations: new Map() }));
      const id = `${bucket.name}:${op.key}`;
      const pending = area.reservations.get(id);
      const reserved = growth.reservations.get(id) ?? pending;
      const before = reserved?.usage ?? this.#measure(cell);
      const usage = predictUsage(before, op, keepsValue);
      addGrowth(growth.added, usage, before);
      const writes = (pending?.writes ?? 0) + 1;
      growth.reservations.set(id, { bucket: bucket.name, key: op.key, usage, writes });
    }
    return growths;
  }

  #measure(cell: Cell): Usage {
    const visible = filterVisible(cell, this.#clock);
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

  #checkRoom(area: Area, growth: Usage): void {
    const now = performance.now();
    const findExceeded = (): keyof Usage | undefined =>
      DIMENSIONS.find((name) => growth[name] > 0 && area.estimate[name] + growth[name] > this.#cap[name]);
    const needsCount = now - area.countedAt > RECOUNT_AFTER_MS || findExceeded() !== undefined;
    if (needsCount && area.countBudget.readyAt(now) <= now) {
      area.estimate = this.#count(area);
      area.countBudget.spend(now, COUNT_OVERHEAD + area.estimate.indexed);
      area.countedAt = now;
    }
    const exceeded = findExceeded();
    if (exceeded) throw createCapError(exceeded, this.#cap[exceeded]);
  }

  #getArea(grant: Grant): Area {
    const { bucket, key, isPrefix } = grant;
    const id = `${bucket}:${key}${isPrefix ? '*' : ''}`;
    const known = this.#areas.get(id);
    if (known) return known;
    const countBudget = new TokenBucket(performance.now(), COUNT_RATE);
    const area: Area = {
      grant,
      estimate: createUsage(),
      reservations: new Map(),
      countBudget,
      countedAt: -Infinity,
    };
    this.#areas.set(id, area);
    return area;
  }

  /** Counts an area in all buckets and shards of this peer. It stops early if the area is full. */
  #count({ grant, reservations }: Area): Usage {
    const { view } = this.#engine.state;
    // The members of a set follow its key, after the character U+0000.
    const range = grant.isPrefix ? { prefix: grant.key } : { from: grant.key, to: `${grant.key}\u0001` };
    const usage = createUsage();
    for (const { name } of this.#engine.buckets()) {
      if (!covers(grant, 'write', toUserName(name), SOME_KEY)) continue;
      // The write has waited only for its own bucket. A later count includes this one.
      const isSorting = this.#reads.whenOrdered(name) !== undefined;
      if (isSorting) continue;
      for (const cell of view.cells(name, excludeIdempotencyRecords(range))) {
        addGrowth(usage, this.#measure(cell));
        if (usage.indexed > this.#cap.indexed) return { ...this.#cap };
      }
    }
    // The store may already have a write that has not ended.
    for (const { bucket, key, usage: reserved } of reservations.values()) {
      addGrowth(usage, reserved, this.#measure(view.get(bucket, key)));
    }
    return usage;
  }
}

/** Returns the most that a key uses after a write, whether that write succeeds or not. */
function predictUsage(before: Usage, op: RawPutOp, keepsValue: boolean): Usage {
  if (op.value === null) return { ...before, indexed: 1 };
  const written = measureEntries([op]);
  const bytes = keepsValue ? before.bytes + written : Math.max(before.bytes, written);
  return { keys: 1, bytes, indexed: 1 };
}

/** A leader bucket stores a set as one array. */
const isLeaderSetAdd = ({ operation }: SubjectCall, { usesConsensus }: Policy): boolean =>
  usesConsensus && findTraits(operation.name)?.effect === 'addMembers';

/** Describes a write as puts and deletes. The value of a counter is too small to matter. */
function listOps(
  { operation: { name }, args }: SubjectCall,
  { storesSetMembers }: Policy,
): readonly RawPutOp[] {
  const key = args[0] as string;
  const listMemberOps = (value: StoredValue | null): RawPutOp[] =>
    (args[1] as string[]).map((member) => ({ key: toSetMemberKey(key, member), value }));
  switch (findTraits(name)?.effect) {
    case 'batch':
      return args[0] as RawPutOp[];
    case 'put':
      return [{ key, value: args[1] as StoredValue }];
    case 'delete':
      return [{ key, value: null }];
    case 'increment':
      return [{ key, value: '' }];
    case 'addMembers':
      return storesSetMembers ? listMemberOps(PRESENT) : [{ key, value: JSON.stringify(args[1]) }];
    case 'removeMembers':
      return storesSetMembers ? listMemberOps(null) : [{ key, value: null }];
    case 'renew':
    case 'lease':
    case undefined:
      throw new RumeurError('INTERNAL', `the storage cap of a JWT cannot count the operation "${name}"`);
  }
}

function createCapError(dimension: keyof Usage, cap: number): RumeurError {
  if (dimension === 'indexed') {
    return new RumeurError(
      'LIMIT_REACHED',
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

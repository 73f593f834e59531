import type { WriterId } from '../base/ids.ts';
import type { Cell } from '../cell.ts';
import type { Entry, UnsealedEntry } from '../entry.ts';
import type { EntryMeta } from '../entry-metadata.ts';
import type { Erasure, LocalOp, PutOp } from '../write-op.ts';
import type { Stamp } from '../timestamp.ts';
import type { VersionVector } from '../vector/version-vector.ts';
import { RumeurError } from '../base/errors.ts';

/** The conflict policies, each in its own module. The id of a bucket stores the position of its policy in this list. */
export const POLICIES = ['lww', 'fww', 'siblings', 'counter', 'set', 'leader', 'record'] as const;
export type PolicyName = (typeof POLICIES)[number];

/** Whether the key count of a bucket is the number of its set members. */
export const countsMembers = (policy: PolicyName | undefined): boolean => policy === 'set';

/** Groups of operations that only some policies accept. `metadata` means TTLs and tags. */
export type PolicyFeature = 'metadata' | 'ephemeral' | 'patches' | 'counters' | 'sets' | 'siblings';

/** The properties of a policy. Code outside the policies must check these instead of the policy name. */
export interface PolicyCapabilities {
  readonly features: ReadonlySet<PolicyFeature>;
  /** Whether a leader orders the writes. Timestamps are then log positions, not times. */
  readonly usesConsensus: boolean;
  /** Whether each member of a set is stored under a key of its own. See `toSetMemberKey`. */
  readonly storesSetMembers: boolean;
  /** Whether a read returns all concurrent values of a key. */
  readonly keepsSiblings: boolean;
  /**
   * Whether a set or delete without a precondition always replaces the key's entries, and needs no context.
   * `LocalWriter` then encodes such writes without calling `prepare`.
   */
  readonly hasBlindWrites: boolean;
  /** Whether a value can have a TTL. */
  readonly canExpire: boolean;
  /**
   * Whether renewals and invalidations can be stored next to the winning write. See
   * `renewals-and-invalidations.ts`.
   */
  readonly hasAmendments: boolean;
  /** Whether values are objects whose concurrent changes merge by field. */
  readonly mergesFields: boolean;
  /**
   * Returns a stored cell as readers must interpret it. A record becomes one entry with its merged object, TTL and
   * tags, and so does a set with its layers. Other cells, and its own results, stay as they are.
   */
  readonly resolve: (cell: Cell) => Cell;
  /** The lowest key that users can write. Lower keys are reserved. */
  readonly firstKey: string;
  /**
   * Set if readers see a single value that is computed from all current writes of the key. `combine` and
   * `decodeWrite` both return JSON text.
   */
  readonly aggregate:
    { combine(visible: Cell, cell: Cell): string; decodeWrite(value: string): string } | undefined;
}

/** The capabilities of a policy that stores plain values. Other policies override individual fields. */
export const BASIC_CAPABILITIES: PolicyCapabilities = {
  features: new Set(),
  usesConsensus: false,
  storesSetMembers: false,
  keepsSiblings: false,
  hasBlindWrites: false,
  canExpire: false,
  hasAmendments: false,
  mergesFields: false,
  resolve: (cell) => cell,
  firstKey: '',
  aggregate: undefined,
};

/**
 * Defines how a bucket resolves conflicts. The methods work on a cell, which is the list of stored entries of
 * one key. Every policy except `leader` is a CRDT: peers that have received the same writes have the same
 * cell, regardless of order and duplicates. All methods are pure and never modify a cell.
 *
 * For a local write, the caller reads the key's cell and calls `prepare`. If `prepare` returns content, the
 * caller assigns the next version and a timestamp greater than the content's `above` field. The caller then
 * computes the checksum and passes the entry to `admit`. For a write from another peer, the caller calls only
 * `admit`.
 *
 * In both cases, the caller stores the returned cell and adds the version to the version vector, in one
 * commit. The version must be added even if the write lost the conflict. The caller is also responsible for
 * preconditions, size limits and garbage collection of tombstones.
 *
 * Only `prepare` may throw. `admit` must handle any entry, even a damaged one.
 */
export interface Policy extends PolicyCapabilities {
  readonly name: PolicyName;
  /**
   * Which of two writes can supersede the other under this policy: always the newer write, or always the
   * older write.
   */
  readonly superseder: 'newer' | 'older';
  /** Whether the key is internal to the bucket and hidden from clients. */
  isReserved?(key: string): boolean;
  /**
   * Whether these writes create more siblings of one key than a well-behaved peer could. All the writes have
   * the same writer id.
   */
  hasTooManySiblings?(writes: readonly UnsealedEntry[]): boolean;
  /**
   * Merges `next` into `cell`, the stored entries of one key. Returns the key's new entries, or `undefined`
   * if `next` is superseded or already present. If `cell` is empty, the result must be `[next]`.
   */
  admit(cell: Cell, next: Entry): Cell | undefined;
  /**
   * Returns entries for which `admit` would only add the entry to `cell`, in any order. The caller may add them
   * all in one step, which avoids quadratic time. The result may omit such entries.
   */
  findConcurrent?(cell: Cell, entries: readonly Entry[]): Entry[];
  /** Returns the op that replaces several entries by one, and changes nothing that readers see. */
  findMergeOp?(cell: Cell): LocalOp | undefined;
  /**
   * Returns the content of the write for `op`, or `undefined` if there is nothing to write. For a patch, the
   * caller has checked that the key has a value.
   * @param visible the key's values that have not expired. Default: all entries in `cell`
   * @throws RumeurError `UNSUPPORTED_BY_POLICY`, `INVALID_STATE`, `EXISTS`, `VALUE_INVALID`
   */
  prepare(cell: Cell, op: LocalOp, writer: WriterState, visible?: Cell): WriteContent | undefined;
  /**
   * Returns the tombstone that erases what precedes the rule in the `selected` entries, and keeps the rest of the
   * cell. It returns `undefined` if that is already erased. Without it, `clear` and `invalidate` leave no rule.
   */
  readonly erase?:
    | ((cell: Cell, selected: Cell, erasure: Erasure, writer: WriterState) => WriteContent | undefined)
    | undefined;
  /**
   * Returns the timestamp of the oldest content of a write with a value, or with `isByTag` that of its tags. A later
   * rule applies to the write. Default: the timestamp of its version.
   */
  readonly getRuleStamp?: (entry: Entry, isByTag: boolean) => Stamp;
  /**
   * Returns the content to use when an entry is rewritten under a new writer id. Called when the old writer
   * id is found to have been reused. The caller removes the old entry.
   * @param cell the key's stored entries, including `entry`; default: the entry alone
   */
  rewrite(entry: Entry, writer: WriterState, cell?: Cell): WriteContent;
}

/** The state of the local writer in one bucket. */
export interface WriterState {
  readonly writerId: WriterId;
  /** The first sequence number that the local writer has assigned since the store was opened. */
  readonly firstSeq: number;
  /** A random id for the time from the opening of the store to its closing. */
  readonly runId?: string;
  /** The local version vector of the bucket. */
  readonly vector: VersionVector;
  /**
   * The latest timestamp among the tombstones that this peer has garbage-collected in the bucket. Other peers
   * may still hold those tombstones.
   */
  readonly droppedUpTo: Stamp;
  /** Whether this peer may be missing the erasures of another. Only a bucket of counters has it. */
  readonly isCutOff?: boolean;
  /** Required if the policy merges fields. */
  readonly records?: RecordContext | undefined;
}

export interface RecordContext {
  /** The next timestamp of the clock. */
  readonly stamp: Stamp;
  /** How long a peer may stay away before it is evicted, in milliseconds. */
  readonly retentionMs: number;
  /** Returns a timestamp that no collected or erased write of the key exceeds. */
  findRemovedUpTo(key: string): Stamp;
}

/** The content of a write, before its version and timestamp are assigned. */
export interface WriteContent {
  /** JSON text; `null` is a tombstone. */
  readonly value: string | null;
  /**
   * The versions that this write supersedes, directly or transitively (rule "per-write context" in
   * docs/internals/replication.md). Only causal policies set it.
   */
  readonly context?: VersionVector;
  readonly meta?: EntryMeta | undefined;
  /** The latest timestamp among the writes being replaced. The new write must get a later timestamp. */
  readonly above?: Stamp;
}

/** @throws RumeurError `UNSUPPORTED_BY_POLICY` unless `op` is a set or a delete */
export function asPut(op: LocalOp): PutOp {
  if ('value' in op) return op;
  if ('patch' in op) {
    throw new RumeurError(
      'UNSUPPORTED_BY_POLICY',
      `'${op.key}' cannot be patched in a bucket of this policy`,
      {
        hint: 'use a bucket with the policy "record", "lww" or "leader"',
      },
    );
  }
  if (!('increment' in op)) {
    throw new RumeurError(
      'UNSUPPORTED_BY_POLICY',
      `'${op.key}' cannot be renewed or invalidated: its bucket does not have the policy "lww"`,
      {
        hint: 'use a bucket with the policy "lww", "record" or "leader"',
      },
    );
  }
  throw new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `'${op.key}' cannot be incremented: its bucket does not support counters`,
    {
      hint: 'use a bucket with the policy "counter"',
    },
  );
}

/**
 * Rejects a write that has a causal context. Policies that keep no siblings call this function, because they
 * cannot honour a causal context.
 * @throws RumeurError `UNSUPPORTED_BY_POLICY` if `op` has a context
 */
export function rejectContext(op: PutOp): void {
  if (op.context === undefined) return;
  throw new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `'${op.key}' cannot be written with a context: its bucket does not keep concurrent values`,
    { hint: 'write without a context, or use a bucket with the policy "siblings"' },
  );
}

import { Buffer } from 'node:buffer';
import { RumeurError } from '../../../model/base/errors.ts';
import { type Cell, EMPTY_CELL } from '../../../model/cell.ts';
import type { ParsedSet } from '../../../model/consensus/parsed-sets.ts';
import { isBareLayer } from '../../../model/consensus/set-layers.ts';
import { type Entry, sealEntry } from '../../../model/entry.ts';
import { leader, toIndexStamp } from '../../../model/policies/leader.ts';
import type { WriteContent } from '../../../model/policies/policy.ts';
import type { Frame } from '../../../protocol/frame/frame.ts';
import { buildFrames } from '../../../protocol/frame/frame-builder.ts';
import { MAX_KEY_BYTES } from '../../../model/base/ids.ts';
import { MAX_VALUE_BYTES } from '../../../model/base/stored-value.ts';
import type { ReplicaCore } from '../../core/replica-core.ts';
import { findOutdatedPeer } from '../../core/outdated-peers.ts';
import { checkMemory } from '../../core/memory-pressure.ts';
import type { Turn } from '../../core/turn.ts';
import { MAX_TRANSACTION_BYTES, createTooLargeError, weighWrite } from '../limits.ts';
import type { RaftLog } from '../raft-log.ts';
import { KeyLocks } from '../transactions/key-locks.ts';

/** The leader's view of a bucket, with its uncommitted writes applied. */
export class PendingState {
  /** The index of the last write. */
  lastIndex: number;
  /** The total size of the writes appended since the last `takeFrames` call. */
  bytes = 0;
  /** The keys that prepared transactions lock. */
  readonly locks = new KeyLocks();
  readonly #log: RaftLog;
  readonly #core: ReplicaCore;
  readonly #uncommitted = new Map<string, Cell>();
  #unsent: Entry[] = [];

  constructor(log: RaftLog, core: ReplicaCore) {
    this.#core = core;
    this.#log = log;
    this.lastIndex = log.lastIndex;
  }

  /** Returns the resolved entry of a key, if it has one. */
  get(turn: Turn, key: string): Cell {
    const uncommitted = this.#uncommitted.get(key) ?? EMPTY_CELL;
    const [lowest] = uncommitted;
    const needsStored = !lowest || isBareLayer(lowest);
    const stored = needsStored ? turn.get(this.#log.bucket, key) : EMPTY_CELL;
    return leader.resolve(uncommitted.reduce(addEntry, stored));
  }

  /** @param current the resolved value of a key @throws RumeurError `VALUE_INVALID`, `TOO_LARGE` */
  parseSet(current: Entry | undefined): ParsedSet {
    return this.#core.parsedSets.read(this.#log.bucket.name, current);
  }

  /** A peer with protocol 18 would take a layer for the value of its key. */
  get mayWriteLayers(): boolean {
    return findOutdatedPeer(this.#core) === undefined;
  }

  /** Checks that the leader has enough memory to write this key. @throws RumeurError `MEMORY_FULL` */
  checkMemory(turn: Turn, key: string): void {
    const { memory } = this.#core;
    if (memory !== 'ok') checkMemory(memory, this.get(turn, key));
  }

  /**
   * Creates an entry for the next transaction.
   * @param offset The position of the entry in the transaction, starting at 0.
   */
  createEntry(offset: number, key: string, { value, meta }: Pick<WriteContent, 'value' | 'meta'>): Entry {
    const seq = this.lastIndex + 1 + offset;
    return sealEntry({
      writerId: this.#log.writerId,
      seq,
      // `appendTransaction` marks the last entry.
      stamp: toIndexStamp(seq, false),
      key,
      value,
      meta,
    });
  }

  /** Appends all entries atomically. @throws RumeurError `TOO_LARGE`, `KEY_INVALID` */
  appendTransaction(entries: readonly Entry[]): void {
    const bytes = entries.reduce((sum, entry) => sum + checkAndWeigh(entry), 0);
    if (bytes > MAX_TRANSACTION_BYTES) throw createTooLargeError('transaction', bytes, MAX_TRANSACTION_BYTES);
    this.bytes += bytes;
    const first = this.lastIndex + 1;
    this.lastIndex += entries.length;
    // Record the transaction's index range on each entry, for the change feed. The last entry's timestamp
    // also flags the end of the transaction, but that flag is lost when its key is overwritten.
    const batch = entries.length > 1 ? { first, last: this.lastIndex } : undefined;
    for (let entry of entries) {
      if (batch) entry = { ...entry, batch };
      const isLast = entry.seq === this.lastIndex;
      if (isLast) entry = { ...entry, stamp: toIndexStamp(entry.seq, isLast) };
      this.#uncommitted.set(entry.key, addEntry(this.#uncommitted.get(entry.key) ?? EMPTY_CELL, entry));
      this.#unsent.push(entry);
    }
  }

  /** Writes a system key. `null` deletes it. */
  appendRecord(key: string, record: object | null): void {
    const value = record === null ? null : JSON.stringify(record);
    this.appendTransaction([this.createEntry(0, key, { value })]);
  }

  /** Returns the writes appended since the last call. */
  takeFrames(): Frame[] {
    if (this.#unsent.length === 0) return [];
    const frames = buildFrames(this.#log.bucket.name, this.#unsent);
    this.#unsent = [];
    this.bytes = 0;
    return frames;
  }

  /** Removes the writes of a committed frame from the pending state, because they are now in the store. */
  removeCommitted(frame: Frame): void {
    for (const key of frame.keys()) {
      // A later write of the same key stays pending.
      const latest = this.#uncommitted.get(key)?.at(-1);
      if (latest && latest.seq <= frame.last) this.#uncommitted.delete(key);
    }
  }
}

/** Returns the stored entries of a key after a write. */
export const addEntry = (cell: Cell, entry: Entry): Cell => leader.admit(cell, entry) ?? cell;

/**
 * Validates an entry and returns its estimated size. An invalid entry must not reach the log, because the
 * voters would refuse it and no later entry could commit.
 */
export function checkAndWeigh(entry: Entry): number {
  const { key, value } = entry;
  const keyBytes = Buffer.byteLength(key);
  const valueBytes = Buffer.byteLength(value ?? '');
  if (keyBytes > MAX_KEY_BYTES || !key.isWellFormed()) {
    throw new RumeurError('KEY_INVALID', 'a key, name or id is too long or contains invalid Unicode');
  }
  if (valueBytes > MAX_VALUE_BYTES) {
    throw createTooLargeError('value', valueBytes, MAX_VALUE_BYTES);
  }
  return weighWrite(entry);
}

import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { findByDot } from '../../model/cell.ts';
import { type Removal, toRemoval } from '../../model/removal.ts';
import type { ReadClock } from '../../model/ttl.ts';
import type { CellUpdate } from '../../replica/core/inputs-and-effects.ts';
import { PrefixIndex } from '../../model/base/prefix-index.ts';
import { readVisibleValue } from '../kv/reads/rows.ts';
import { toRowChange } from './row-change.ts';
import type { RowChange } from '../../contract/types/watch-and-topic-events.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { Policy } from '../../model/policies/policy.ts';

export interface Watcher {
  readonly prefix: string;
  /** `removal` is present if no write caused the change. */
  readonly listener: (change: RowChange, removal?: Removal) => void;
  /** Called if the peer ends the watch. It is not called when the client stops the watch. */
  readonly onEnd: (error: RumeurError) => void;
  /** Called after many deletes of any keys in the bucket, before earlier cursors expire. */
  readonly onStaleCursor?: (() => void) | undefined;
}

/** Creates the error that a watcher receives when the disk has failed. */
export const createWatchEndedError = ({ code, message }: RumeurError): RumeurError =>
  new RumeurError(
    code,
    `the watch has ended, and some writes that it already reported may not have been saved: ${message}`,
    {
      hint: 'start a new watch, then read the current values',
    },
  );

/** The maximum number of watches on a peer. The same limit applies separately to subscriptions. */
export const MAX_WATCHES = 1_000_000;

/** @throws RumeurError `OVERLOADED` if `count` has reached `MAX_WATCHES` */
export function checkWatchCount(count: number): void {
  if (count < MAX_WATCHES) return;
  throw new RumeurError(
    'OVERLOADED',
    `this peer has reached the limit of ${count} watches or subscriptions`,
    {
      hint: 'stop the watches and subscriptions that are no longer needed',
    },
  );
}

/** Holds the watchers of each bucket, indexed by prefix. */
export class Watchers {
  readonly #byBucket = new Map<BucketName, PrefixIndex<Watcher>>();
  readonly #listen: () => () => void;
  #stopListening: (() => void) | undefined;
  #count = 0;

  /** @param listen called when the first watcher is added. It returns a function to call when none is left. */
  constructor(tables: TableRegistry, listen: () => () => void) {
    this.#listen = listen;
    tables.register('watches', MAX_WATCHES, () => this.#count);
  }

  /**
   * @returns a function that removes the watcher
   * @throws RumeurError `OVERLOADED`
   */
  add(bucket: BucketName, watcher: Watcher): () => void {
    checkWatchCount(this.#count);
    const watchers = this.#byBucket.getOrInsertComputed(bucket, () => new PrefixIndex());
    watchers.add(watcher);
    this.#count++;
    this.#stopListening ??= this.#listen();
    return () => {
      const wasPresent = watchers.delete(watcher);
      // If `end` ran in the meantime, it has already reduced the count, so do not decrement it again.
      const hasEnded = this.#byBucket.get(bucket) !== watchers;
      if (wasPresent && !hasEnded) this.#reduceCount(1);
    };
  }

  #reduceCount(removed: number): void {
    this.#count -= removed;
    if (this.#count > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  endAll(error: RumeurError): void {
    for (const bucket of [...this.#byBucket.keys()]) this.end(bucket, error);
  }

  /** Ends the watches of one bucket. */
  end(bucket: BucketName, error: RumeurError): void {
    const all = this.#byBucket.get(bucket)?.all() ?? [];
    this.#byBucket.delete(bucket);
    this.#reduceCount(all.length);
    for (const { onEnd } of all) onEnd(error);
  }

  isWatched(bucket: BucketName): boolean {
    const watchers = this.#byBucket.get(bucket);
    return watchers !== undefined && !watchers.isEmpty;
  }

  /** @param reportedAt returns the time up to which the watchers have been notified of all expiries */
  emitChange(policy: Policy, change: CellUpdate, now: ReadClock, reportedAt: ReadClock): void {
    const { bucket, entry, before } = change;
    const row = toRowChange(policy, change, now);
    if (!row) return;
    // An entry that was already stored is not a new write: the change removes it.
    const isRemoved = findByDot(before, entry) !== undefined;
    const isKeyAbsent = row.value === null && !row.member;
    const staysAbsent = isKeyAbsent && !readVisibleValue(policy, before, reportedAt);
    if (staysAbsent) {
      if (!isRemoved) this.emitRow(bucket, { ...row, wasAbsent: true });
      return;
    }
    const removal = isRemoved ? toRemoval(entry, Infinity) : undefined;
    this.emitRow(bucket, row, removal);
  }

  emitRow(bucket: BucketName, row: RowChange, removal?: Removal): void {
    const watchers = this.#byBucket.get(bucket);
    if (!watchers) return;
    for (const { listener } of watchers.match(row.key)) listener(row, removal);
  }

  emitStaleCursor(bucket: BucketName): void {
    const watchers = this.#byBucket.get(bucket);
    if (!watchers) return;
    for (const { onStaleCursor } of watchers.all()) onStaleCursor?.();
  }
}

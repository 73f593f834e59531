import { RumeurError } from '../../model/base/errors.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { BucketName } from '../../model/base/ids.js';
import { findByDot } from '../../model/cell.js';
import { type Removal, toRemoval } from '../../model/removal.js';
import type { ReadClock } from '../../model/ttl.js';
import type { CellUpdate } from '../../replica/core/inputs-and-effects.js';
import { PrefixIndex } from '../../model/base/prefix-index.js';
import { readVisibleValue } from '../kv/reads/rows.js';
import { toRowChange } from './row-change.js';
import type { RowChange } from '../../contract/types/watch-and-topic-events.js';
import type { TableRegistry } from '../../model/base/table-size-metrics.js';
import type { Policy } from '../../model/policies/policy.js';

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

  #count = 0;

  constructor(tables: TableRegistry) {
    tables.register('watches', MAX_WATCHES, () => this.#count);
  }

  /**
   * @returns a function that removes the watcher
   * @throws RumeurError `OVERLOADED`
   */
  add(bucket: BucketName, watcher: Watcher): () => void {
    checkWatchCount(this.#count);
    const watchers = getOrCreate(this.#byBucket, bucket, () => new PrefixIndex());
    watchers.add(watcher);
    this.#count++;
    return () => {
      // If `end` ran in the meantime, it has already reduced the count, so do not decrement it again.
      if (watchers.delete(watcher) && this.#byBucket.get(bucket) === watchers) this.#count--;
    };
  }

  endAll(error: RumeurError): void {
    for (const bucket of [...this.#byBucket.keys()]) this.end(bucket, error);
  }

  /** Ends the watches of one bucket. */
  end(bucket: BucketName, error: RumeurError): void {
    const all = this.#byBucket.get(bucket)?.all() ?? [];
    this.#byBucket.delete(bucket);
    this.#count -= all.length;
    for (const { onEnd } of all) onEnd(error);
  }

  isWatched(bucket: BucketName): boolean {
    return this.#byBucket.get(bucket)?.isEmpty === false;
  }

  /** @param reportedAt returns the time up to which the watchers have been notified of all expiries */
  emitChange(policy: Policy, change: CellUpdate, now: ReadClock, reportedAt: ReadClock): void {
    const { bucket, entry, before } = change;
    const row = toRowChange(policy, change, now);
    if (!row) return;
    const isRemoved = findByDot(before, entry) !== undefined;
    const staysAbsent = row.value === null && !row.member && !readVisibleValue(policy, before, reportedAt);
    if (staysAbsent) {
      if (!isRemoved) this.emitRow(bucket, { ...row, wasAbsent: true });
      return;
    }
    this.emitRow(bucket, row, isRemoved ? toRemoval(entry, Infinity) : undefined);
  }

  emitRow(bucket: BucketName, row: RowChange, removal?: Removal): void {
    for (const { listener } of this.#byBucket.get(bucket)?.match(row.key) ?? []) listener(row, removal);
  }

  emitStaleCursor(bucket: BucketName): void {
    for (const { onStaleCursor } of this.#byBucket.get(bucket)?.all() ?? []) onStaleCursor?.();
  }
}

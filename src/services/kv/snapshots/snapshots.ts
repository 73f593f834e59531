import type { MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import { invalidArgument, RumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { freezeClock, type ReadClock } from '../../../model/ttl.ts';
import type { VersionVector } from '../../../model/vector/version-vector.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { ChangeList } from '../../../replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';
import type { FindTagged } from '../reads/candidates.ts';
import { Reader } from '../reads/reader.ts';
import { hasTag } from '../tags/tag-index.ts';
import type { CountRange, SnapshotHandle } from '../../../contract/types/rows.ts';
import { SnapshotView } from './snapshot-view.ts';
import type { TableRegistry } from '../../../model/base/table-registry.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import type { RenewalCheck } from '../reads/partial-batches.ts';

/**
 * The maximum number of open snapshots. Each open snapshot slows down every commit, and keeps up to 64 MiB of
 * replaced values in memory.
 */
const MAX_SNAPSHOTS = 1024;

/** The live data from which snapshots are taken. */
export interface SnapshotSource {
  readonly now: ReadClock;
  readonly checkRenewal: RenewalCheck;
  view(): StoreView;
  readonly findTagged: FindTagged;
  whenSearchable(bucket: BucketName, tag: string | undefined): Promise<void> | undefined;
  bucket(name: string): BucketState;
}

/** Creates snapshots, and tracks the open ones. */
export class Snapshots {
  readonly #source: SnapshotSource;
  /** The open snapshots, each with its read errors. */
  readonly #open = new Map<SnapshotView, Map<string, RumeurError | undefined>>();

  constructor(source: SnapshotSource) {
    this.#source = source;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('snapshots', MAX_SNAPSHOTS, () => this.#open.size);
  }

  /**
   * @param readErrors an entry for each bucket that exists now, with an error if it cannot be read
   * @throws RumeurError `LIMIT_REACHED`
   */
  take(readErrors: Map<string, RumeurError | undefined>): SnapshotHandle {
    if (this.#open.size >= MAX_SNAPSHOTS) {
      throw new RumeurError('LIMIT_REACHED', `too many open snapshots: the limit is ${MAX_SNAPSHOTS}`, {
        hint: 'close each snapshot after reading it',
      });
    }
    /** Settles after the reads that wait for a key order. The view must record changes until then. */
    let delayedReads: Promise<unknown> | undefined;
    const getBucket = (name: string): BucketState => {
      const error = readErrors.get(name);
      if (error) throw error;
      const bucket = this.#source.bucket(name);
      const existedAtSnapshot = readErrors.has(name);
      if (existedAtSnapshot) return bucket;
      throw new RumeurError('BUCKET_UNKNOWN', `bucket '${toUserName(name)}' is newer than the snapshot`, {
        hint: 'take a new snapshot',
      });
    };
    const run = <T>(name: string, read: (bucket: BucketState) => MaybePromise<T>, range?: CountRange) => {
      const bucket = getBucket(name);
      const needsKeyOrder = range !== undefined || bucket.policy.storesSetMembers;
      const building = needsKeyOrder ? this.#source.whenSearchable(bucket.name, range?.tag) : undefined;
      if (!building) return read(bucket);
      const result = building.then(() => read(getBucket(name)));
      delayedReads = Promise.allSettled([delayedReads, result]);
      return result;
    };
    const view = new SnapshotView(() => this.#source.view());
    const frozenClock = freezeClock(this.#source.now);
    const vectors = new Map<string, VersionVector>();
    for (const name of readErrors.keys()) vectors.set(name, this.#source.bucket(name).vector.clone());
    const checkRenewal: RenewalCheck = (bucket, cell) =>
      this.#source.checkRenewal(bucket, cell, vectors.get(bucket.name));
    const findReadError = (bucket?: BucketName): RumeurError | undefined => bucket && readErrors.get(bucket);
    const findTagged = this.#createTagFinder(view);
    const reader = new Reader(
      view,
      frozenClock,
      findReadError,
      undefined,
      checkRenewal,
      undefined,
      findTagged,
    );
    // All reads of a snapshot must agree, so a read of one key needs the check too.
    const runForKey = <T>(name: string, key: string, read: (bucket: BucketState) => MaybePromise<T>) =>
      run(name, (bucket) => {
        checkRenewal(bucket, reader.cell(bucket, key));
        return read(bucket);
      });
    this.#open.set(view, readErrors);
    return {
      reads: {
        read: (name, key) => runForKey(name, key, (bucket) => reader.read(bucket, key)),
        readMany: (name, keys) => run(name, (bucket) => reader.readMany(bucket, keys)),
        readBarrier: () => Promise.reject(invalidArgument('a snapshot does not support linearizable reads')),
        entry: (name, key) => runForKey(name, key, (bucket) => reader.entry(bucket, key)),
        members: (name, key, range) => run(name, (bucket) => reader.members(bucket, key, range)),
        scan: (name, range) => run(name, (bucket) => reader.scan(bucket, range), range),
        has: (name, key) => runForKey(name, key, (bucket) => reader.has(bucket, key)),
        hasMember: (name, key, member) => run(name, (bucket) => reader.hasMember(bucket, key, member)),
        countMembers: (name, key) => run(name, (bucket) => reader.countMembers(bucket, key)),
        count: (name, range) => run(name, (bucket) => reader.count(bucket, range), range),
      },
      end: () => {
        if (delayedReads) void delayedReads.then(() => this.#open.delete(view));
        else this.#open.delete(view);
      },
    };
  }

  /** A key had a tag at the time of a snapshot only if it has the tag now, or has changed since. */
  #createTagFinder(view: SnapshotView): FindTagged {
    return (bucket, tag, range) => {
      const live = this.#source.findTagged(bucket, tag, range);
      const { policy } = this.#source.bucket(bucket);
      return (
        live && Iterator.from(view.cells(bucket, range, live)).filter((cell) => hasTag(policy, cell, tag))
      );
    };
  }

  /** Called after each commit. */
  recordChanges(list: ChangeList): void {
    for (const view of this.#open.keys()) {
      for (const change of list.changes) view.recordChange(change);
    }
  }

  /** Makes the open snapshots fail for a dropped copy, even after this peer holds the bucket again. */
  forget(bucket: BucketName, error: RumeurError): void {
    for (const [view, readErrors] of this.#open) {
      view.forget(bucket);
      if (readErrors.has(bucket)) readErrors.set(bucket, error);
    }
  }
}

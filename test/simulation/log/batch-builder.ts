import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { type Cell, without } from '../../../src/model/cell.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { type Intervals, subtract } from '../../../src/model/base/intervals.ts';
import type { PolicyName } from '../../../src/model/policies/policy.ts';
import { getPolicy } from '../../../src/model/policies/get-policy.ts';
import type { AddressRecord } from '../../../src/protocol/address-book.ts';
import type { MemberRecord } from '../../../src/protocol/member-records.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import {
  type CopyRow,
  type StoreBatch,
  type StoreView,
  wipesBucket,
} from '../../../src/replica/state/store-interface.ts';
import type { ModelStore } from './model-store.ts';
import { Violation } from '../violation.ts';

/** Returns a bucket's policy. In this simulation, each bucket is named after its policy. */
export const getBucketPolicy = (bucket: BucketName): ReturnType<typeof getPolicy> =>
  getPolicy(bucket as string as PolicyName);

/**
 * Applies the changes from one processing step of a replica to the model store, and builds the equivalent
 * batch for the real store.
 */
export class BatchBuilder {
  readonly model: ModelStore;
  readonly #view: Pick<StoreView, 'get'>;
  readonly #puts = new Map<string, { bucket: BucketName; key: string; before: Cell; after: Cell }>();
  readonly #vectors = new Map<string, readonly [BucketName, WriterId]>();
  readonly #watermarks = new Map<string, readonly [BucketName, WriterId]>();
  readonly #dropped = new Set<BucketName>();
  readonly #copies: CopyRow[] = [];
  readonly #members: MemberRecord[] = [];
  readonly #forgotten: PeerId[] = [];
  /**
   * Lists, in order, each write that replaced all the stored entries of its key. `#isMixed` is set if any key
   * was changed in a different way.
   */
  readonly #whole: { bucket: BucketName; entry: Entry }[] = [];
  #isMixed = false;
  #addresses: readonly AddressRecord[] | undefined;
  #writerId: WriterId | undefined;

  /** @param model the model store to which the changes are applied */
  constructor(model: ModelStore, view: Pick<StoreView, 'get'>) {
    this.model = model;
    this.#view = view;
  }

  /** Returns the entries of a key in the real store, including the changes made so far in this batch. */
  #get(bucket: BucketName, key: string): Cell {
    return this.#puts.get(`${bucket}/${key}`)?.after ?? this.#view.get(bucket, key);
  }

  /** @param change returns the key's new entries, or `undefined` for no change */
  #change(bucket: BucketName, key: string, change: (cell: Cell) => Cell | undefined): void {
    const before = this.#get(bucket, key);
    const model = change(this.model.get(bucket, key));
    const real = change(before);
    if (model?.length !== real?.length) {
      throw new Violation(
        'memory',
        `the policy gives different results for ${bucket}/${key} in the model and the store`,
      );
    }
    if (model === undefined || real === undefined) return;
    for (const entry of without(model, this.model.get(bucket, key))) {
      this.model.applied.push({ bucket, entry });
    }
    this.model.set(bucket, key, model);
    const added = without(real, before);
    if (added.length === 1 && real.length === 1) this.#whole.push({ bucket, entry: added[0] as Entry });
    else this.#isMixed = true;
    const former = this.#puts.get(`${bucket}/${key}`);
    if (former) former.after = real;
    else this.#puts.set(`${bucket}/${key}`, { bucket, key, before, after: real });
  }

  apply(bucket: BucketName, entry: Entry): void {
    this.#change(bucket, entry.key, (cell) => getBucketPolicy(bucket).admit(cell, entry));
    this.cover(bucket, entry.writerId, [entry.seq, entry.seq]);
    if (entry.stamp > this.model.clock) this.model.clock = entry.stamp;
  }

  /** Removes a write, or replaces it with another write that has the same version. */
  replace(bucket: BucketName, { key, writerId, seq }: Entry, ...by: Entry[]): void {
    const isTarget = (entry: Entry): boolean => entry.writerId === writerId && entry.seq === seq;
    this.#change(bucket, key, (cell) => cell.flatMap((entry) => (isTarget(entry) ? by : [entry])));
  }

  cover(bucket: BucketName, writerId: WriterId, seqs: Intervals): void {
    if (this.model.bucket(bucket).copy?.state === 'dropped') this.putCopy(bucket, 'joining', 1);
    this.model.bucket(bucket).vector.addAll(writerId, seqs);
    this.#vectors.set(`${bucket}/${writerId}`, [bucket, writerId]);
  }

  uncover(bucket: BucketName, writerId: WriterId, seqs: Intervals): void {
    this.model.bucket(bucket).vector.removeAll(writerId, seqs);
    this.#vectors.set(`${bucket}/${writerId}`, [bucket, writerId]);
  }

  raiseWatermark(bucket: BucketName, writerId: WriterId, seqs: Intervals): void {
    const { gcWatermark } = this.model.bucket(bucket);
    if (subtract(seqs, gcWatermark.get(writerId)).length === 0) return;
    gcWatermark.addAll(writerId, seqs);
    this.#watermarks.set(`${bucket}/${writerId}`, [bucket, writerId]);
  }

  /** Garbage-collects a tombstone. */
  drop(bucket: BucketName, entry: Entry): void {
    this.replace(bucket, entry);
    this.raiseWatermark(bucket, entry.writerId, [entry.seq, entry.seq]);
    const model = this.model.bucket(bucket);
    if (entry.stamp <= model.droppedUpTo) return;
    model.droppedUpTo = entry.stamp;
    this.#dropped.add(bucket);
  }

  /** A batch that wipes a bucket must not change that bucket in any other way. */
  putCopy(bucket: BucketName, state: CopyRow['state'], epoch: number): void {
    const policy = getBucketPolicy(bucket).name;
    const row: CopyRow = state === 'deleted' ? { bucket, state } : { bucket, state, policy, epoch };
    this.#copies.push(row);
    if (wipesBucket(row)) this.model.buckets.delete(bucket);
    if (state !== 'deleted') this.model.bucket(bucket).copy = { state, policy, epoch };
  }

  putMember(record: MemberRecord): void {
    this.model.members.set(record.peer, record);
    this.#members.push(record);
  }

  forgetMember(peer: PeerId): void {
    if (this.model.members.delete(peer)) this.#forgotten.push(peer);
  }

  setAddresses(addresses: readonly AddressRecord[]): void {
    this.model.addresses = addresses;
    this.#addresses = addresses;
  }

  setWriterId(writerId: WriterId): void {
    this.#writerId = writerId;
  }

  /**
   * Builds the batch for the real store.
   * @param keepsFrames whether to include the writes as prebuilt frames. This is possible only if every write
   *   replaced all the stored entries of its key.
   */
  batch({ keepsFrames = false } = {}): StoreBatch {
    const rows = (
      changed: ReadonlyMap<string, readonly [BucketName, WriterId]>,
      kind: 'vector' | 'gcWatermark',
    ): StoreBatch['vectors'] =>
      [...changed.values()].map(([bucket, writerId]) => ({
        bucket,
        writerId,
        intervals: this.model.bucket(bucket)[kind].get(writerId),
      }));
    const batch: StoreBatch = {
      puts: [...this.#puts.values()],
      vectors: rows(this.#vectors, 'vector'),
      gcWatermarks: rows(this.#watermarks, 'gcWatermark'),
      dropped: [...this.#dropped].map((bucket) => ({ bucket, upTo: this.model.bucket(bucket).droppedUpTo })),
      members: this.#members,
      removedMembers: this.#forgotten,
      clock: this.model.clock,
    };
    const optional: {
      frames?: Frame[];
      copies?: CopyRow[];
      addresses?: readonly AddressRecord[];
      writerId?: WriterId;
    } = {};
    if (keepsFrames && !this.#isMixed) optional.frames = this.#frames();
    if (this.#copies.length > 0) optional.copies = this.#copies;
    if (this.#addresses) optional.addresses = this.#addresses;
    if (this.#writerId !== undefined) optional.writerId = this.#writerId;
    return { ...batch, ...optional };
  }

  /** Groups consecutive writes into frames where possible. */
  #frames(): Frame[] {
    const groups: { bucket: BucketName; writes: Entry[] }[] = [];
    for (const { bucket, entry } of this.#whole) {
      const group = groups.at(-1);
      const last = group?.writes.at(-1);
      const followsLast = last?.writerId === entry.writerId && last.seq < entry.seq;
      if (followsLast && group?.bucket === bucket) group.writes.push(entry);
      else groups.push({ bucket, writes: [entry] });
    }
    return groups.map(({ bucket, writes }) => Frame.of(bucket, writes));
  }
}

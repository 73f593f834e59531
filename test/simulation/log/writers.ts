import { RumeurError } from '../../../src/model/base/errors.ts';
import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { type Cell, isPermanent } from '../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../src/model/entry.ts';
import { fromAscending, highest } from '../../../src/model/base/intervals.ts';
import type { LocalOp } from '../../../src/model/write-op.ts';
import type { WriteContent } from '../../../src/model/policies/policy.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';
import { Violation } from '../violation.ts';
import type { ModelStore } from './model-store.ts';
import { getBucketPolicy, type BatchBuilder } from './batch-builder.ts';
import { NO_STATUS_STAMPS } from '../../../src/protocol/member-records.ts';

const BUCKETS = ['lww', 'fww', 'siblings', 'counter', 'set'] as BucketName[];
/** These keys sort differently in UTF-8 and in UTF-16. */
const KEYS = ['a', 'ab', 'b', '\uffee', '\u{10000}', 'z'];

interface Written {
  readonly bucket: BucketName;
  readonly entry: Entry;
}

/** Generates local and remote writes. A remote write may arrive late or never. */
export class Writers {
  readonly buckets: readonly BucketName[];
  readonly #keys: readonly string[];
  readonly #random: Random;
  readonly #others: readonly WriterId[];
  readonly #seqs = new Map<string, number>();
  readonly #late: Written[] = [];
  /** All versions (writer id and sequence number) ever assigned to local writes. */
  readonly #used = new Set<string>();
  #values = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#others = [random.id(), random.id()] as WriterId[];
    this.buckets = BUCKETS.filter(() => random.float() < 0.4);
    if (this.buckets.length === 0) this.buckets = BUCKETS.slice(0, 1);
    this.#keys = KEYS.slice(0, random.integer(2, KEYS.length));
  }

  #pick<T>(items: readonly T[]): T {
    return this.#random.pick(items) as T;
  }

  #nextNumber(): number {
    return ++this.#values;
  }

  #drawBoolean(share: number): boolean {
    return this.#random.float() < share;
  }

  drawKey(bucket: BucketName): string {
    const key = this.#pick(this.#keys);
    return bucket === 'set' ? `${key}\0m` : key;
  }

  /**
   * Makes one to three local writes.
   * @param firstSeq for each bucket, the first sequence number that the writer used after the store was
   *   opened
   */
  write(turn: BatchBuilder, writerId: WriterId, firstSeq: ReadonlyMap<BucketName, number>): void {
    for (let i = this.#random.integer(1, 3); i > 0; i--) {
      const bucket = this.#pick(this.buckets);
      const key = this.drawKey(bucket);
      const content = this.#content(turn.model, bucket, key, writerId, firstSeq.get(bucket) ?? 1);
      if (content) this.#issue(turn, bucket, key, writerId, content);
    }
  }

  #issue(
    turn: BatchBuilder,
    bucket: BucketName,
    key: string,
    writerId: WriterId,
    content: WriteContent,
    stamp?: Stamp,
  ): void {
    const { vector } = turn.model.bucket(bucket);
    const seq = highest(vector.get(writerId)) + 1;
    const dot = `${bucket}/${writerId}.${seq}`;
    if (this.#used.has(dot)) throw new Violation('dot', `${dot} was assigned to two writes`);
    this.#used.add(dot);
    let latest = turn.model.clock;
    if (content.above !== undefined && content.above > latest) latest = content.above;
    const nextStamp = (latest + 1n) as Stamp;
    turn.apply(bucket, sealEntry({ key, writerId, seq, stamp: stamp ?? nextStamp, ...content }));
  }

  #content(
    model: ModelStore,
    bucket: BucketName,
    key: string,
    writerId: WriterId,
    firstSeq: number,
  ): WriteContent | undefined {
    const { vector, droppedUpTo } = model.bucket(bucket);
    try {
      return getBucketPolicy(bucket).prepare(model.get(bucket, key), this.#op(bucket, key), {
        writerId,
        firstSeq,
        vector,
        droppedUpTo,
      });
    } catch (error) {
      if (error instanceof RumeurError) return undefined;
      throw error;
    }
  }

  #op(bucket: BucketName, key: string): LocalOp {
    if (this.#drawBoolean(0.3)) return { key, value: null };
    if (bucket === 'counter') return { key, increment: this.#random.integer(-5, 9) };
    if (bucket === 'set') return { key, value: 'true' };
    const length = this.#drawBoolean(0.2) ? this.#random.integer(0, 400) : this.#random.integer(0, 20);
    return { key, value: JSON.stringify(`${this.#nextNumber()}`.padEnd(length, '.')) };
  }

  /**
   * Simulates writes by a remote peer that has seen only some of each key's current writes. Some of the new
   * writes are applied now, and the rest are delayed.
   */
  writeRemote(turn: BatchBuilder): void {
    const bucket = this.#pick(this.buckets);
    const writerId = this.#pick(this.#others);
    for (let i = this.#random.integer(1, 3); i > 0; i--) {
      const key = this.drawKey(bucket);
      const seen = turn.model.clone();
      seen.set(bucket, key, this.#drawSubset(turn.model.get(bucket, key)));
      const content = this.#content(seen, bucket, key, writerId, 1);
      if (!content) continue;
      const seq = (this.#seqs.get(`${bucket}/${writerId}`) ?? 0) + 1;
      this.#seqs.set(`${bucket}/${writerId}`, seq);
      const drift = BigInt(this.#random.integer(-8, 6));
      const min = (content.above ?? 0n) + 1n;
      const remoteClock = turn.model.clock + drift;
      const stamp = remoteClock > min ? remoteClock : min;
      const entry = sealEntry({ key, writerId, seq, stamp: stamp as Stamp, ...content });
      if (this.#drawBoolean(0.6)) turn.apply(bucket, entry);
      else this.#late.push({ bucket, entry });
    }
  }

  #drawSubset<T>(items: readonly T[]): T[] {
    return items.filter(() => this.#drawBoolean(0.7));
  }

  #missing(model: ModelStore): Written[] {
    return this.#late.filter(({ bucket, entry }) => !model.bucket(bucket).vector.covers(entry));
  }

  /**
   * Delivers delayed remote writes. Some of them are added to the version vector without being stored, as if
   * they had been superseded.
   */
  deliverLate(turn: BatchBuilder): void {
    const arriving = this.#drawSubset(this.#missing(turn.model));
    for (const { bucket, entry } of arriving.slice(0, 4)) {
      // If two writes have the same version, only the first is delivered.
      if (turn.model.bucket(bucket).vector.covers(entry)) continue;
      if (this.#drawBoolean(0.7)) turn.apply(bucket, entry);
      else turn.cover(bucket, entry.writerId, [entry.seq, entry.seq]);
    }
  }

  /** Garbage-collects tombstones, or occasionally purges arbitrary writes. */
  drop(turn: BatchBuilder): void {
    const isPurge = this.#drawBoolean(0.2);
    const dropChance = isPurge ? 0.3 : 0.8;
    for (const { bucket, entry } of this.#listCurrent(turn.model)) {
      if (!isPurge && isPermanent(entry)) continue;
      if (this.#drawBoolean(dropChance)) turn.drop(bucket, entry);
    }
  }

  #listCurrent(model: ModelStore): Written[] {
    return this.buckets.flatMap((bucket) =>
      [...model.bucket(bucket).cells.values()].flat().map((entry) => ({ bucket, entry })),
    );
  }

  /**
   * Removes the version of one remote write from the version vector, provided that no entry with that version
   * is stored. A different write with the same version may then arrive.
   */
  uncover(turn: BatchBuilder): void {
    const bucket = this.#pick(this.buckets);
    const writerId = this.#pick(this.#others);
    const { vector, cells } = turn.model.bucket(bucket);
    const lastSeq = highest(vector.get(writerId));
    const seq = this.#random.integer(1, Math.max(1, lastSeq));
    const isStored = [...cells.values()]
      .flat()
      .some((entry) => entry.writerId === writerId && entry.seq === seq);
    if (isStored || !vector.covers({ writerId, seq })) return;
    turn.uncover(bucket, writerId, [seq, seq]);
    const value = JSON.stringify(`twin ${this.#nextNumber()}`);
    const key = this.drawKey(bucket);
    this.#late.push({
      bucket,
      entry: sealEntry({ key, writerId, seq, stamp: (turn.model.clock + 1n) as Stamp, value }),
    });
  }

  /** Simulates a reused version, by replacing the content of a stored write. */
  reuseDot(turn: BatchBuilder): void {
    // Keep the timestamp and the context, so that the key's stored entries remain valid under the bucket's
    // policy.
    const live = this.#listCurrent(turn.model).filter(({ entry }) => isPermanent(entry));
    const written = this.#random.pick(live);
    if (!written) return;
    const { key, writerId, seq, stamp, context } = written.entry;
    const value = JSON.stringify(`other ${this.#nextNumber()}`);
    turn.replace(written.bucket, written.entry, sealEntry({ key, writerId, seq, stamp, value, context }));
  }

  /**
   * Switches to a new writer id. The local writes made since the store was opened are rewritten under the new
   * id.
   */
  changeWriterId(turn: BatchBuilder, former: WriterId, firstSeq: ReadonlyMap<BucketName, number>): WriterId {
    const writerId = this.#random.id() as WriterId;
    turn.setWriterId(writerId);
    const clock = turn.model.clock;
    for (const bucket of this.buckets) {
      const first = firstSeq.get(bucket) ?? 1;
      const { vector, droppedUpTo } = turn.model.bucket(bucket);
      const last = highest(vector.get(former));
      if (last < first) continue;
      const writer = { writerId: former, firstSeq: first, vector, droppedUpTo };
      const own = this.#listCurrent(turn.model).filter(
        (write) => write.bucket === bucket && write.entry.writerId === former && write.entry.seq >= first,
      );
      for (const { entry } of own) {
        turn.replace(bucket, entry);
        const stamp = bucket === 'fww' ? entry.stamp : undefined;
        this.#issue(turn, bucket, entry.key, writerId, getBucketPolicy(bucket).rewrite(entry, writer), stamp);
      }
      turn.uncover(bucket, former, [first, last]);
    }
    // Simulate resetting a clock that had run ahead.
    if (this.#drawBoolean(0.5) && clock > 9n) turn.model.clock = (clock - 9n) as Stamp;
    return writerId;
  }

  /** Changes the store's metadata: member records, peer addresses or the GC watermark. */
  changeMetadata(turn: BatchBuilder): void {
    const peer = this.#pick(this.#others) as string as PeerId;
    if (this.#drawBoolean(0.3)) {
      turn.forgetMember(peer);
      return;
    }
    if (this.#drawBoolean(0.3)) {
      turn.setAddresses([{ url: `http://${this.#nextNumber()}`, source: 'config' }]);
      return;
    }
    turn.putMember({
      peer,
      name: 'other',
      url: null,
      number: BigInt(this.#nextNumber()) as Stamp,
      writerIds: [],
      vectors: this.buckets.map((bucket) => [bucket, turn.model.bucket(bucket).vector.clone()]),
      ...NO_STATUS_STAMPS,
    });
    const bucket = this.#pick(this.buckets);
    const covered = turn.model.bucket(bucket).vector.get(this.#pick(this.#others));
    if (covered.length > 0) {
      turn.raiseWatermark(bucket, this.#others[0] as WriterId, fromAscending([highest(covered)]));
    }
  }

  /** Applies the salvaged writes that are not yet in the current store's vector. */
  applySalvaged(turn: BatchBuilder, bucket: BucketName, cell: Cell): void {
    for (const entry of cell) {
      if (turn.model.bucket(bucket).vector.covers(entry)) continue;
      // Copy the entry, because its segment will be removed.
      turn.apply(bucket, sealEntry(entry));
    }
  }
}

import type { BucketName, OriginId, PeerId } from '../../model/base/ids.js';
import { equal, type Intervals, subtract } from '../../model/vector/intervals.js';
import { RecentWriters } from '../../model/vector/recent-writers.js';
import { type Stamp, STAMP_ZERO, stampToText } from '../../model/timestamp.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { AddressRecord } from '../../protocol/address-book.js';
import type { Frame } from '../../protocol/frame/frame.js';
import type { Batch } from '../../replica/state/batch.js';
import type { MemberRecord } from '../../protocol/member-records.js';
import {
  type BaseVectors,
  type ChangeNote,
  type HeadNote,
  memberFromNote,
  memberToNote,
  rowsOf,
  stampOf,
  vectorFromNote,
  vectorToNote,
} from './metadata-records.js';
import { ledgerAfter, type StoredLedger } from '../../replica/core/hard-state.js';

/** How many recent writers of a bucket the head of a log segment stores. */
const MAX_NOTED_WRITERS = 128;

export interface BucketState {
  readonly vector: VersionVector;
  readonly recentWriters: RecentWriters;
  readonly floor: VersionVector;
  droppedUpTo: Stamp;
  /** Under which its writes were taken; `undefined` where no config has named it yet. */
  policy: string | undefined;
  /** Of a bucket with a leader. */
  ledger?: StoredLedger | undefined;
}

/** All that a store remembers beside the writes. Every head of the log tells it anew, so it never goes with an old segment. */
export class SmallState {
  readonly buckets = new Map<BucketName, BucketState>();
  readonly members = new Map<PeerId, MemberRecord>();
  readonly #baseOf: BaseVectors = (name) => this.buckets.get(name)?.vector;
  clock: Stamp = STAMP_ZERO;
  /** To which the data belongs; `undefined` where no config has named it yet. */
  cluster: string | undefined;
  origin: OriginId | undefined;
  addresses: readonly AddressRecord[] = [];

  bucket(name: BucketName): BucketState {
    let bucket = this.buckets.get(name);
    if (bucket === undefined) {
      bucket = {
        vector: new VersionVector(),
        recentWriters: new RecentWriters(),
        floor: new VersionVector(),
        droppedUpTo: STAMP_ZERO,
        policy: undefined,
      };
      this.buckets.set(name, bucket);
    }
    return bucket;
  }

  /** The writes of the frame have come: live and at a replay. */
  cover(frame: Frame): void {
    this.#addDots(frame.bucket, frame.origin, frame.seqs);
    const last = frame.stamp(frame.count - 1);
    if (last > this.clock) this.clock = last;
  }

  #addDots(name: BucketName, origin: OriginId, seqs: Intervals): void {
    const { vector, recentWriters } = this.bucket(name);
    vector.addAll(origin, seqs);
    recentWriters.add(origin);
  }

  /** Takes a batch whose frames are covered already. @returns what a replay could not know from the frames alone */
  take(batch: Batch): ChangeNote {
    const note = this.#changesOf(batch);
    this.replay(note);
    return note;
  }

  #changesOf(batch: Batch): ChangeNote {
    const { vectors, floors, dropped, clock, origin, addresses, members, forgotten } = batch;
    const note: ChangeNote = {};
    for (const { bucket, origin: writer, intervals } of vectors) {
      const known = this.bucket(bucket).vector.get(writer);
      if (equal(known, intervals)) continue;
      if (subtract(known, intervals).length > 0) (note.vectors ??= []).push([bucket, writer, intervals]);
      else (note.covers ??= []).push([bucket, writer, subtract(intervals, known)]);
    }
    for (const { bucket, origin: writer, intervals } of floors) {
      const more = subtract(intervals, this.bucket(bucket).floor.get(writer));
      if (more.length > 0) (note.floors ??= []).push([bucket, writer, more]);
    }
    if (dropped.length > 0) note.droppedUpTo = dropped.map(({ bucket, upTo }) => [bucket, stampToText(upTo)]);
    if (clock !== undefined && clock !== this.clock) note.clock = stampToText(clock);
    if (origin !== undefined) note.origin = origin;
    if (addresses !== undefined) note.addresses = addresses;
    if (members.length > 0) note.members = members.map((record) => memberToNote(record, this.#baseOf));
    if (forgotten !== undefined) note.forgotten = forgotten;
    if (batch.ledgers !== undefined) note.ledgers = batch.ledgers;
    return note;
  }

  /** What a change says is so from now on: when it is written, and when it is read again. */
  replay(note: ChangeNote): void {
    // Members come first, because their patches refer to the vectors as they were before this note.
    for (const member of note.members ?? [])
      this.members.set(member.peer, memberFromNote(member, this.#baseOf));
    for (const [bucket, origin, seqs] of note.covers ?? []) this.#addDots(bucket, origin, seqs);
    for (const [bucket, origin, seqs] of note.vectors ?? []) {
      const { vector } = this.bucket(bucket);
      vector.removeAll(origin, vector.get(origin));
      vector.addAll(origin, seqs);
    }
    for (const [bucket, origin, seqs] of note.floors ?? []) this.bucket(bucket).floor.addAll(origin, seqs);
    for (const [bucket, stamp] of note.droppedUpTo ?? []) this.bucket(bucket).droppedUpTo = stampOf(stamp);
    if (note.clock !== undefined) this.clock = stampOf(note.clock);
    if (note.origin !== undefined) this.origin = note.origin;
    if (note.addresses !== undefined) this.addresses = note.addresses;
    for (const peer of note.forgotten ?? []) this.members.delete(peer);
    for (const row of note.ledgers ?? [])
      this.bucket(row.bucket).ledger = ledgerAfter(this.bucket(row.bucket).ledger, row);
  }

  /** As a head tells it. */
  toNote(): Pick<HeadNote, 'clock' | 'cluster' | 'buckets' | 'addresses' | 'members'> {
    return {
      clock: stampToText(this.clock),
      ...(this.cluster === undefined ? {} : { cluster: this.cluster }),
      buckets: [...this.buckets].map(
        ([name, { vector, floor, recentWriters, droppedUpTo, policy, ledger }]) => ({
          name,
          vector: rowsOf(vector),
          floor: vectorToNote(floor, vector),
          ...(vector.isLarge && { recentWriters: recentWriters.newest(MAX_NOTED_WRITERS) }),
          droppedUpTo: stampToText(droppedUpTo),
          ...(policy === undefined ? {} : { policy }),
          ...(ledger === undefined ? {} : { ledger }),
        }),
      ),
      addresses: this.addresses,
      members: this.memberRecords.map((record) => memberToNote(record, this.#baseOf)),
    };
  }

  /** Takes over what a head says: nothing that was known before counts any more. */
  reset(head: HeadNote): void {
    this.buckets.clear();
    this.members.clear();
    for (const { name, vector: rows, floor, recentWriters, droppedUpTo, policy, ledger } of head.buckets) {
      const vector = new VersionVector(rows);
      this.buckets.set(name, {
        ledger,
        policy,
        vector,
        recentWriters: new RecentWriters(recentWriters),
        floor: vectorFromNote(floor, vector),
        droppedUpTo: stampOf(droppedUpTo),
      });
    }
    for (const member of head.members) this.members.set(member.peer, memberFromNote(member, this.#baseOf));
    this.clock = stampOf(head.clock);
    this.cluster = head.cluster;
    this.origin = head.origin;
    this.addresses = head.addresses;
  }

  get memberRecords(): MemberRecord[] {
    return [...this.members.values()];
  }
}

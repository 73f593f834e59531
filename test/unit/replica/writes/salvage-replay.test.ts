import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { sealEntry, type UnsealedEntry } from '../../../../src/model/entry.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import type { StoreBatch } from '../../../../src/replica/state/store-interface.ts';
import type { ReplicaInput, Effects } from '../../../../src/replica/core/inputs-and-effects.ts';
import {
  BUCKET,
  chunk,
  buildDigest,
  EPOCH,
  op,
  writerId,
  push,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';

const HOUR = 3_600_000;
/** How long a peer without neighbours waits for a link. */
const NO_NEIGHBOUR_MS = 5_000;
/** How long a peer waits before it replays its salvaged writes, if its neighbour sends no writes. */
const NO_PROGRESS_MS = 30_000;

/** A peer that restarts with an empty store after corruption. */
class RecoveringReplica extends TestReplica {
  readonly batches: StoreBatch[] = [];

  /** @param other The address of another peer, or `null` if this peer knows of no other peers. */
  constructor(other: string | null = 'http://other:1') {
    super();
    if (other !== null) this.replica.core.addresses.add(other);
  }

  override handle(input: ReplicaInput): Effects {
    const step = super.handle(input);
    if (step.persist) this.batches.push(step.persist);
    return step;
  }

  salvage(...ops: UnsealedEntry[]): this {
    this.handle({ kind: 'salvage', request: 1, bucket: BUCKET, entries: ops.map(sealEntry) });
    return this;
  }

  /** The number of replayed writes, or `undefined` until the replica has replied. */
  get replayed(): number | undefined {
    const outcome = this.replies.at(-1)?.outcome;
    if (!outcome || !('kind' in outcome)) return undefined;
    return outcome.kind === 'salvaged' ? outcome.count : undefined;
  }

  /** Connects a neighbour that has not sent its vector yet. */
  connectNeighbour(letter: string): LinkId {
    return this.connect(letter, { hello: { buckets: [buildDigest('x:1-1')] } });
  }

  receiveVector(link: LinkId, covered: string): void {
    this.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
  }
}

describe('replaying salvaged writes', () => {
  test('restores the writes under their original versions, and adds only those versions to the vector', () => {
    const subject = new RecoveringReplica().salvage(
      op('a', 7, 3, 'x'),
      op('b', 2, 1, 'y'),
      op('a', 3, 2, 'z', null),
    );
    subject.advance(NO_NEIGHBOUR_MS);
    expect(subject.replayed).toBe(3);
    expect(subject.covered).toBe('a:3-3,7-7 b:2-2');
    expect(subject.data).toEqual({ x: 'x', y: 'y' });
    expect(subject.get('x')).toMatchObject({ writerId: writerId('a'), seq: 7 });
    expect(subject.bucket.collectable).toBe(1);
    // The version vector is also written to the store.
    const row = { bucket: BUCKET, writerId: writerId('a'), intervals: [3, 3, 7, 7] };
    expect(subject.batches.at(-1)?.vectors).toContainEqual(row);
  });

  test('skips writes that the vector already covers, because they were superseded or deleted meanwhile', () => {
    const subject = new RecoveringReplica();
    const link = subject.connect('A');
    subject.receiveWrites(link, op('a', 1, 1, 'x'), op('a', 2, 2, 'x', null), op('a', 3, 3, 'y', 'new'));
    subject.receiveVector(link, 'a:1-3');
    subject.salvage(op('a', 1, 1, 'x'), op('a', 3, 3, 'y', 'new'), op('b', 9, 9, 'z')).advance(0);
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ y: 'new', z: 'z' });
    expect(subject.covered).toBe('a:1-3 b:9-9');
  });

  test('adds a salvaged write to the vector even if it loses to a newer value', () => {
    const subject = new RecoveringReplica();
    const link = subject.connect('A');
    subject.receiveWrites(link, op('a', 5, 50, 'x', 'newer'));
    subject.receiveVector(link, '');
    subject.salvage(op('b', 1, 1, 'x', 'older')).advance(0);
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ x: 'newer' });
    expect(subject.covered).toBe('a:5-5 b:1-1');
  });

  test('stores nothing when all salvaged writes are present', () => {
    const subject = new RecoveringReplica();
    const link = subject.connect('A');
    subject.receiveWrites(link, op('a', 1, 1, 'x'));
    subject.receiveVector(link, 'a:1-1');
    subject.batches.length = 0;
    subject.salvage(op('a', 1, 1, 'x')).advance(0);
    expect(subject.replayed).toBe(0);
    expect(subject.batches.flatMap(({ puts }) => puts)).toEqual([]);
  });

  test('gives later local writes higher timestamps', () => {
    const subject = new RecoveringReplica().salvage(op('a', 1, 30_000, 'x', 'old'));
    subject.advance(NO_NEIGHBOUR_MS);
    subject.write(['x', 'new']);
    expect(subject.data).toEqual({ x: 'new' });
    expect(subject.get('x')?.stamp).toBe(createStamp(EPOCH + 30_000, 1));
  });

  test('does not advance the clock by more than the permitted drift', () => {
    const subject = new RecoveringReplica().salvage(op('a', 1, HOUR, 'x'), op('a', 2, 10, 'y'));
    subject.advance(NO_NEIGHBOUR_MS);
    expect(subject.data).toEqual({ x: 'x', y: 'y' });
    expect(subject.replica.core.clock.last).toBe(createStamp(EPOCH + 10));
    subject.write(['z', 'z']);
    expect(subject.get('z')?.stamp).toBe(createStamp(EPOCH + NO_NEIGHBOUR_MS));
  });

  test('advertises the replayed writes to neighbours', () => {
    const subject = new RecoveringReplica();
    const link = subject.connect('A');
    subject.receiveVector(link, '');
    subject.salvage(op('a', 1, 1, 'x')).advance(0);
    subject.clear();
    subject.receive(link, { type: 'vectors', reply: true, buckets: [[BUCKET, vector('')]] });
    const [sent] = subject.sent('vectors', link);
    const advertised = new Map(sent?.buckets).get(BUCKET);
    expect(formatVector(advertised ?? vector(''))).toBe('a:1-1');
  });

  test('ignores the writes of a bucket that no longer exists', () => {
    const subject = new RecoveringReplica();
    const entries = [sealEntry(op('a', 1, 1, 'x'))];
    subject.handle({ kind: 'salvage', request: 1, bucket: 'other' as typeof BUCKET, entries });
    subject.advance(NO_NEIGHBOUR_MS);
    expect(subject.replayed).toBe(0);
    expect(subject.batches.flatMap(({ puts }) => puts)).toEqual([]);
  });
});

describe('the replay starts', () => {
  test('immediately if the peer knows no other peers', () => {
    const subject = new RecoveringReplica(null).salvage(op('a', 1, 1, 'x'));
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ x: 'x' });
  });

  test('after five seconds without a neighbour', () => {
    const subject = new RecoveringReplica().salvage(op('a', 1, 1, 'x'));
    subject.advance(NO_NEIGHBOUR_MS - 1);
    expect(subject.replayed).toBeUndefined();
    expect(subject.data).toEqual({});
    subject.advance(1);
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ x: 'x' });
    // Further batches of salvaged writes are replayed immediately.
    subject.salvage(op('a', 2, 2, 'y')).advance(0);
    expect(subject.data).toEqual({ x: 'x', y: 'y' });
  });

  test('once all neighbours have sent their vectors and the missing writes have arrived', () => {
    const subject = new RecoveringReplica().salvage(op('a', 1, 1, 'x', 'old'), op('b', 1, 1, 'y'));
    const a = subject.connectNeighbour('A');
    const b = subject.connectNeighbour('B');
    subject.receiveVector(a, 'a:1-2');
    subject.advance(100);
    const [asked] = subject.sent('deltaRequest');
    // The replica learns only from this delta that write a.1 has been deleted in the meantime.
    const last = chunk({ request: asked?.request ?? 0, claims: vector('a:1-2'), last: true });
    expect(subject.replayed).toBeUndefined();
    subject.receive(a, last);
    subject.advance(100);
    expect(subject.replayed).toBeUndefined();
    subject.receiveVector(b, '');
    subject.advance(0);
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ y: 'y' });
    expect(subject.covered).toBe('a:1-2 b:1-1');
  });

  test.each([
    ['after a timeout if a neighbour advertises writes but never delivers them', 'a:1-2'],
    ['after a timeout if a neighbour never sends its vector', undefined],
  ])('%s', (_, covered) => {
    const subject = new RecoveringReplica().salvage(op('b', 1, 1, 'y'));
    const link = subject.connectNeighbour('A');
    for (let at = 0; at < NO_PROGRESS_MS; at += 1_000) {
      // The replica keeps waiting, because the neighbour may only be slow or busy. Replaying now could
      // restore keys that the neighbour has deleted.
      expect(subject.replayed).toBeUndefined();
      if (covered !== undefined) subject.receiveVector(link, covered);
      subject.receive(link, { type: 'ping', id: at, clock: EPOCH });
      subject.advance(100);
      for (const { request } of subject.sent('deltaRequest')) {
        subject.receive(link, { type: 'cancel', request, reason: 'no' });
      }
      subject.advance(900);
    }
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ y: 'y' });
  });

  test('only after a large delta has arrived, however long that takes', () => {
    const subject = new RecoveringReplica().salvage(op('a', 1, 1, 'x', 'old'), op('b', 1, 1, 'y'));
    const link = subject.connectNeighbour('A');
    for (let seq = 9; seq > 0; seq--) {
      expect(subject.replayed).toBeUndefined();
      subject.receiveVector(link, 'a:1-9');
      subject.receive(link, { type: 'ping', id: seq, clock: EPOCH });
      subject.receive(link, push(op('a', seq, seq, 'x', null)));
      subject.advance(4_000);
    }
    expect(subject.replayed).toBe(1);
    expect(subject.data).toEqual({ y: 'y' });
  });

  test('five seconds after the last neighbour disconnects', () => {
    const subject = new RecoveringReplica().salvage(op('b', 1, 1, 'y'));
    const link = subject.connectNeighbour('A');
    subject.advance(4_000);
    subject.receive(link, push(op('c', 1, 1, 'z')));
    subject.handle({ kind: 'linkClosed', link, reason: 'gone' });
    subject.advance(4_000);
    expect(subject.replayed).toBeUndefined();
    subject.advance(1_000);
    expect(subject.replayed).toBe(1);
  });
});

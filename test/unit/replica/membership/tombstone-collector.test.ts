import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import {
  type BucketName,
  DEFAULT_BUCKET,
  type LinkId,
  type WriterId,
} from '../../../../src/model/base/ids.ts';
import { type Entry, type UnsealedEntry, sealEntry } from '../../../../src/model/entry.ts';
import { type Stamp, createStamp } from '../../../../src/model/timestamp.ts';
import type { ReplicaSettings } from '../../../../src/replica/replica.ts';
import type { Effects } from '../../../../src/replica/core/inputs-and-effects.ts';
import { findGcBlockers } from '../../../../src/runtime/inspection/bucket-status.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { BUCKET, chunk, EPOCH, op, peerId, push, formatVector, TestReplica, vector } from '../builders.ts';
import { evicted, member, receiveMembers } from './builders.ts';
import { TestStore } from '../store.ts';

/** A store that counts its tombstone scans. */
class CountingStore extends TestStore {
  scans = 0;

  override collectable(bucket: BucketName, from: WriterId, lo: number, hi: number): Iterable<Entry> {
    this.scans++;
    return super.collectable(bucket, from, lo, hi);
  }
}

interface Fixture {
  readonly subject: TestReplica;
  readonly storage: CountingStore;
  readonly link: LinkId;
}

/**
 * Creates a peer with one neighbour, which has already sent its member list. Neither the peer nor the
 * neighbour is a cluster member.
 */
function createFixture(settings: Partial<ReplicaSettings> = {}): Fixture {
  const storage = new CountingStore();
  const subject = new TestReplica(
    { antiEntropyMs: [50_000, 50_000], pingTimeoutMs: 1e9, ...settings },
    storage,
  );
  const link = subject.connect('A');
  receiveMembers(subject, link);
  return { subject, storage, link };
}

/** A delay that is long enough for one GC check to run and take effect. */
const GC_CHECK_MS = 1300;

/** Lists the stored keys, with a `-` before each tombstone. */
const formatStore = ({ subject }: Fixture): string =>
  [...subject.storage.cells(BUCKET, {})]
    .flat()
    .map(({ key, value }) => (value === null ? `-${key}` : key))
    .sort()
    .join(' ');

const gcWatermark = ({ subject }: Fixture): string => formatVector(subject.bucket.gcWatermark);

const getBlockers = ({ subject, storage }: Fixture) =>
  findGcBlockers(storage, subject.replica.members, subject.bucket);

/** Delivers the neighbour's version vector. */
const receiveVector = ({ subject, link }: Fixture, covered: string): void => {
  subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
};

/** Adds the causal context `seen` to a write. */
const withContext = (write: UnsealedEntry, seen: string): UnsealedEntry => ({
  ...write,
  context: vector(seen),
});

describe('a write after tombstone collection', () => {
  /**
   * Creates a single peer that has garbage-collected the tombstone of key `k`. Returns the peer and the
   * timestamp of that tombstone.
   */
  function createAfterCollection(): { subject: TestReplica; tombstone: Stamp } {
    const subject = new TestReplica({ durable: true });
    subject.write(['k', 'v'], ['k', null]);
    const tombstone = subject.replica.core.clock.last;
    subject.advance(8000);
    expect(subject.bucket.collectable).toBe(0);
    return { subject, tombstone };
  }

  test('gets a timestamp above the collected tombstone, even if the clock was set back', () => {
    const { subject, tombstone } = createAfterCollection();
    subject.skew = 100_000;
    subject.write(['z', 'ahead']);
    subject.skew = -50_000;
    subject.connect('B');
    const reply = subject.write(['k', 'w']);
    expect(reply).toMatchObject([{ found: false }]);
    expect(subject.logEvents).toContain('writer-id-changed');
    expect(subject.replica.core.clock.last).toBeGreaterThan(tombstone);
  });

  test("is rejected if the clock was set back so far that the tombstone's timestamp is in the future", () => {
    const { subject } = createAfterCollection();
    subject.skew = -3_600_000;
    subject.connect('B');
    expect(subject.write(['k', 'w'])).toMatchObject({ code: 'CLOCK_DRIFT' });
    expect(subject.data).toEqual({});
    subject.skew = -50_000;
    subject.connect('C');
    expect(subject.write(['k', 'w'])).toMatchObject([{ found: false }]);
  });
});

describe('collecting a tombstone (rule "GC consent")', () => {
  test('waits until every member has announced that it has flushed the tombstone', () => {
    const fixture = createFixture();
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-1'), member('C', 1000, 'a:1-2'));
    fixture.subject.receiveWrites(
      fixture.link,
      op('a', 1, 1, 'x'),
      op('a', 2, 2, 'x', null),
      op('a', 3, 3, 'y'),
    );
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('-x y');
    receiveMembers(fixture.subject, fixture.link, member('B', 2000, 'a:1-2'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('y');
    expect(fixture.subject.bucket.collectable).toBe(0);
    expect(fixture.subject.bucket.droppedUpTo).toBe(createStamp(EPOCH + 2));
    expect(fixture.subject.replica.core.counters.tombstonesDropped).toBe(1);
    expect(fixture.subject.covered).toBe('a:1-3');
  });

  test('waits until this peer covers every write that any member has announced', () => {
    const fixture = createFixture();
    // Write b.1 is older than the delete and has not arrived yet. If the tombstone were garbage-collected
    // now, b.1 would bring the deleted key back.
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-2 b:1-1'));
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x'), op('a', 2, 5, 'x', null));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('-x');
    fixture.subject.receiveWrites(fixture.link, op('b', 1, 3, 'x', 'old'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('');
    expect(fixture.subject.replica.core.counters.lateWrites).toBe(0);
  });

  test('waits for the announcement of this peer if it is a member', () => {
    const fixture = createFixture({ durable: true });
    fixture.subject.advance(1);
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-2'));
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x'), op('a', 2, 2, 'x', null));
    fixture.subject.advance(3000);
    expect(formatStore(fixture)).toBe('-x');
    fixture.subject.advance(5000);
    expect(formatStore(fixture)).toBe('');
    expect(gcWatermark(fixture)).toBe('a:1-2');
  });

  test('works on a single peer', () => {
    const subject = new TestReplica({ durable: true });
    for (let i = 0; i < 3; i++) subject.write(['k', 'v'], ['k', null]);
    subject.advance(8000);
    expect(subject.bucket.collectable).toBe(0);
    expect(formatVector(subject.bucket.gcWatermark)).toBe('m:1-6');
    expect(subject.wakeAt).toBeGreaterThan(subject.now);
  });

  test('does not wait for evicted members or members without the bucket', () => {
    const fixture = createFixture();
    const elsewhere = [['other' as BucketName, vector('')]] as const;
    receiveMembers(
      fixture.subject,
      fixture.link,
      evicted(member('B', 1000, '')),
      member('C', 1000, '', { vectors: elsewhere }),
    );
    receiveMembers(fixture.subject, fixture.link, member('D', 1000, 'a:1-1'));
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x', null));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('');
  });

  test('waits until the neighbours have sent their member lists', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 1000, 'a:1-1'));
    const other = subject.connect('C');
    subject.receiveWrites(link, op('a', 1, 1, 'x', null));
    subject.advance(GC_CHECK_MS);
    expect(subject.bucket.collectable).toBe(1);
    receiveMembers(subject, other, member('D', 1000, ''));
    subject.advance(GC_CHECK_MS);
    expect(subject.bucket.collectable).toBe(1);
    receiveMembers(subject, other, member('D', 2000, 'a:1-1'));
    subject.advance(GC_CHECK_MS);
    expect(subject.bucket.collectable).toBe(0);
  });

  test('stops waiting for a neighbour that never sends its member list', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 1000, 'a:1-1'));
    subject.receiveWrites(link, op('a', 1, 1, 'x', null));
    subject.connect('C');
    subject.advance(9000);
    expect(subject.bucket.collectable).toBe(1);
    subject.advance(3000);
    expect(subject.bucket.collectable).toBe(0);
  });
});

describe('the GC watermark (rule "watermark update")', () => {
  test('advances to the versions that all members cover, in the same transaction that removes the tombstones', () => {
    const fixture = createFixture();
    fixture.subject.receiveWrites(
      fixture.link,
      op('a', 1, 1, 'x', null),
      op('b', 4, 2, 'y'),
      op('c', 1, 3, 'z'),
    );
    receiveMembers(
      fixture.subject,
      fixture.link,
      member('B', 1000, 'a:1-1 b:4-4 c:1-1'),
      member('C', 1000, 'a:1-1 b:4-4'),
    );
    const steps: Effects[] = [];
    while (fixture.subject.bucket.collectable > 0) {
      fixture.subject.now += 100;
      steps.push(fixture.subject.handle({ kind: 'wake' }));
    }
    const drop = steps.at(-1)?.persist;
    expect(drop?.puts.map(({ key, after }) => [key, after])).toEqual([['x', []]]);
    const watermarks = drop?.gcWatermarks.map(({ writerId: from, intervals }) => [from[0], intervals]);
    expect(watermarks).toEqual([
      ['a', [1, 1]],
      ['b', [4, 4]],
    ]);
    expect(drop?.dropped).toEqual([{ bucket: BUCKET, upTo: createStamp(EPOCH + 1) }]);
    expect(gcWatermark(fixture)).toBe('a:1-1 b:4-4');
  });

  test('does not advance when nothing is collected', () => {
    const fixture = createFixture();
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x'), op('a', 2, 2, 'y', null));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-1'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(gcWatermark(fixture)).toBe('');
  });
});

describe('scheduling', () => {
  test('collects at most 1,000 tombstones per turn', () => {
    const fixture = createFixture();
    const writes = Array.from({ length: 2500 }, (_, i) => op('a', i + 1, i + 1, `k${i}`, null));
    fixture.subject.receive(fixture.link, push(...writes));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-2400'));
    fixture.subject.now += GC_CHECK_MS;
    const slices: number[] = [];
    do {
      const { persist } = fixture.subject.handle({ kind: 'wake' });
      slices.push(persist?.puts.length ?? 0);
    } while (fixture.subject.wakeAt <= fixture.subject.now);
    expect(slices.filter((n) => n > 0)).toEqual([1000, 1000, 400]);
    expect(fixture.subject.bucket.collectable).toBe(100);
    expect(gcWatermark(fixture)).toBe('a:1-2400');
  });

  test('stops if a new member joins between two batches', () => {
    const fixture = createFixture();
    const writes = Array.from({ length: 1500 }, (_, i) => op('a', i + 1, i + 1, `k${i}`, null));
    fixture.subject.receive(fixture.link, push(...writes));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-1500'));
    fixture.subject.now += GC_CHECK_MS;
    fixture.subject.handle({ kind: 'wake' });
    expect(fixture.subject.bucket.collectable).toBe(500);
    receiveMembers(fixture.subject, fixture.link, member('C', 1000, ''));
    fixture.subject.advance(10_000);
    expect(fixture.subject.bucket.collectable).toBe(500);
  });

  test('does not scan without changes, and scans no range twice', () => {
    const fixture = createFixture();
    fixture.subject.receiveWrites(
      fixture.link,
      op('a', 1, 1, 'x'),
      op('a', 2, 2, 'y', null),
      op('b', 1, 3, 'z', null),
    );
    fixture.subject.receiveWrites(fixture.link, op('c', 1, 4, 'c'));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-2 c:1-1'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('-z c x');
    const { scans } = fixture.storage;
    fixture.subject.advance(20_000);
    expect(fixture.storage.scans).toBe(scans);
    fixture.subject.receiveWrites(fixture.link, op('a', 3, 4, 'w'));
    receiveMembers(fixture.subject, fixture.link, member('B', 2000, 'a:1-3 c:1-1'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(fixture.storage.scans).toBe(scans + 1);
  });

  test('does not wake an idle peer that has no tombstones', () => {
    const fixture = createFixture({ pingMs: 1e9 });
    fixture.subject.receive(fixture.link, { type: 'pong', id: 1, clock: 0 });
    fixture.subject.advance(6_000);
    expect(fixture.subject.wakeAt - fixture.subject.now).toBeGreaterThan(10_000);
  });

  test('collects a tombstone again after repair restores it', () => {
    const fixture = createFixture();
    const gone = op('a', 1, 1, 'x', null);
    fixture.subject.receiveWrites(fixture.link, gone, op('b', 1, 2, 'y', null));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-1'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('-y');
    const { core } = fixture.subject.replica;
    const turn = new Turn({ mono: fixture.subject.now, wall: EPOCH }, fixture.storage, core.counters);
    turn.apply(fixture.subject.bucket, sealEntry(gone));
    const { persist } = turn.finish(0, undefined);
    if (persist) fixture.storage.commit(persist);
    expect(formatStore(fixture)).toBe('-x -y');
    fixture.subject.advance(62_000);
    expect(formatStore(fixture)).toBe('-y');
  });
});

test('a tombstone stays while a delta from a peer that is not a member may deliver the deleted value', () => {
  const fixture = createFixture();
  const { subject, link } = fixture;
  receiveVector(fixture, 'b:1-1');
  subject.advance(0);
  const request = subject.sent('deltaRequest')[0]?.request ?? 0;
  subject.receiveWrites(link, op('a', 1, 5, 'x', null));
  receiveMembers(subject, link, member('B', 1000, 'a:1-1'));
  subject.advance(GC_CHECK_MS);
  subject.receive(link, chunk({ request, entries: [op('b', 1, 3, 'x')], last: true }));
  expect(formatStore(fixture)).toBe('-x');
  subject.advance(GC_CHECK_MS);
  expect(formatStore(fixture)).toBe('');
});

describe('tombstones with a causal context', () => {
  const settings = { buckets: { [DEFAULT_BUCKET]: { policy: 'siblings' } } } as const;

  test('are kept while a neighbour has a superseded write that this peer lacks', () => {
    const fixture = createFixture(settings);
    fixture.subject.receiveWrites(
      fixture.link,
      withContext(op('a', 1, 5, 'x', null), 'b:1-1'),
      op('a', 2, 6, 'y', null),
    );
    receiveVector(fixture, 'a:1-2 b:1-1');
    receiveMembers(fixture.subject, fixture.link, member('A', 1000, 'a:1-2'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('-x');
    fixture.subject.receiveWrites(fixture.link, op('b', 1, 3, 'x', 'seen by the delete'));
    expect(formatStore(fixture)).toBe('-x');
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('');
  });

  test('are not kept while waiting for a write that no peer has, because a crash may have lost that write', () => {
    const fixture = createFixture(settings);
    fixture.subject.receiveWrites(fixture.link, withContext(op('a', 1, 5, 'x', null), 'b:1-1'));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-1'));
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('');
  });

  test('do not block the collection of later tombstones', () => {
    const fixture = createFixture(settings);
    const held = Array.from({ length: 1500 }, (_, i) =>
      withContext(op('a', i + 1, i + 1, `k${i}`, null), 'b:1-1'),
    );
    fixture.subject.receive(fixture.link, push(...held, op('a', 1501, 2000, 'x', null)));
    receiveVector(fixture, 'a:1-1501 b:1-1');
    receiveMembers(fixture.subject, fixture.link, member('A', 1000, 'a:1-1501'));
    fixture.subject.advance(GC_CHECK_MS, 20);
    expect(fixture.subject.bucket.collectable).toBe(1500);
  });

  test('are collected without their siblings', () => {
    const fixture = createFixture(settings);
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x', null), op('b', 1, 2, 'x', 'beside'));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, 'a:1-1 b:1-1'));
    expect(formatStore(fixture)).toBe('-x x');
    const before = fixture.subject.bucket.stateHash.toText();
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('x');
    expect(fixture.subject.bucket.permanentKeys).toBe(1);
    expect(fixture.subject.bucket.stateHash.toText()).toBe(before);
  });
});

describe('a cluster without durable stores', () => {
  const settings = { evictAfterMs: 60_000, pingTimeoutMs: 1e9 };

  test('collects tombstones after evictAfterMs, once the neighbours have them', () => {
    const fixture = createFixture(settings);
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x', null), op('a', 2, 30_000, 'y', null));
    const other = fixture.subject.connect('B');
    receiveMembers(fixture.subject, other);
    fixture.subject.advance(58_000);
    expect(formatStore(fixture)).toBe('-x -y');
    fixture.subject.advance(10_000);
    expect(formatStore(fixture)).toBe('-x -y');
    fixture.subject.receive(other, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-2')]] });
    fixture.subject.advance(GC_CHECK_MS);
    expect(formatStore(fixture)).toBe('-y');
    fixture.subject.advance(30_000);
    expect(formatStore(fixture)).toBe('');
    expect(gcWatermark(fixture)).toBe('a:1-2');
  });
});

describe('findGcBlockers', () => {
  test('lists the members that block collection, with their last announcement times', () => {
    const fixture = createFixture();
    fixture.subject.receiveWrites(
      fixture.link,
      op('a', 1, 1, 'x', null),
      op('a', 2, 2, 'y', null),
      op('a', 3, 3, 'z'),
    );
    const records = [member('B', 3000, 'a:1-1'), member('C', 2000, ''), member('D', 1000, 'a:1-2')];
    receiveMembers(fixture.subject, fixture.link, ...records, evicted(member('E', 500, '')));
    expect(getBlockers(fixture)).toEqual([
      { peer: peerId('C'), name: 'C', since: EPOCH + 2000 },
      { peer: peerId('B'), name: 'B', since: EPOCH + 3000 },
    ]);
  });

  test('returns no blockers instead of throwing when the store cannot be read', () => {
    const fixture = createFixture();
    fixture.subject.receiveWrites(fixture.link, op('a', 1, 1, 'x', null));
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, ''));
    expect(getBlockers(fixture)).toHaveLength(1);
    fixture.storage.collectable = () => {
      throw new RumeurError('DISK_FAILED', 'it is damaged');
    };
    expect(getBlockers(fixture)).toEqual([]);
  });

  test('returns no blockers when there are no tombstones', () => {
    const fixture = createFixture();
    receiveMembers(fixture.subject, fixture.link, member('B', 1000, ''));
    expect(getBlockers(fixture)).toEqual([]);
  });
});

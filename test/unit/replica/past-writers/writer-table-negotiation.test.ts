import { describe, expect, test } from '@jest/globals';
import type { LinkId, WriterId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { PastWritersMessage } from '../../../../src/protocol/messages.ts';
import { BUCKET, writerId, request, TestReplica } from '../builders.ts';
import { EMPTY_BATCH, TestStore } from '../store.ts';

const RECENT_WRITERS = 8;
const WRITERS = Array.from({ length: 1000 }, (_, n) => String(n).padStart(21, 'w') as WriterId);
const OTHER_HASH = new Uint8Array(16);
const except = (...writerIds: WriterId[]): PastWritersMessage => ({
  type: 'pastWriters',
  bucket: BUCKET,
  hash: null,
  except: writerIds,
});
const hashed = (hash: Uint8Array): PastWritersMessage => ({
  type: 'pastWriters',
  bucket: BUCKET,
  hash,
  except: [],
});

/**
 * Creates a replica whose version vector has 1,000 writer ids that are no longer in use. The replica is
 * connected to a peer whose vector is also large, but different.
 */
function createLinked(): { subject: TestReplica; link: LinkId } {
  const former = new TestStore();
  former.commit({
    ...EMPTY_BATCH,
    vectors: WRITERS.map((pastWriter) => ({ bucket: BUCKET, writerId: pastWriter, intervals: [1, 1] })),
  });
  const subject = new TestReplica({}, new TestStore(undefined, former));
  const buckets = [{ bucket: BUCKET, policy: 'lww', vectorHash: OTHER_HASH, stateHash: null }];
  return { subject, link: subject.connect('A', { hello: { buckets, large: [BUCKET] } }) };
}

describe('negotiating past writers', () => {
  test('delays the first vector, and then sends only the rows of recent writers', () => {
    const { subject, link } = createLinked();
    expect(subject.sent('pastWriters')).toMatchObject([{ except: WRITERS.slice(-RECENT_WRITERS).reverse() }]);
    subject.receive(link, except(writerId('x')));
    expect(subject.sent('vectors')).toEqual([]);
    const pastWriters = WRITERS.slice(0, -RECENT_WRITERS);
    const pastRows = new VersionVector(pastWriters.map((pastWriter) => [pastWriter, [1, 1]]));
    subject.receive(link, hashed(pastRows.hash()));
    const [vectors] = subject.sent('vectors');
    const rows = new Map(vectors?.buckets).get(BUCKET);
    expect(rows?.size).toBe(RECENT_WRITERS);
    expect(vectors?.patches?.length).toBe(1);
  });

  test('sends the full vector after five rounds without a match', () => {
    const { subject, link } = createLinked();
    for (let round = 0; round < 5; round++) subject.receive(link, except(), hashed(OTHER_HASH));
    const [vectors] = subject.sent('vectors');
    const rows = new Map(vectors?.buckets).get(BUCKET);
    expect(rows?.size).toBe(WRITERS.length);
    expect(vectors?.patches).toBeUndefined();
  });

  test('queues a limited number of messages if the other side never answers', () => {
    const { subject, link } = createLinked();
    for (let id = 0; id < 300; id++) subject.receive(link, { type: 'ping', id, clock: 0 });
    expect(subject.sent('pong')).toHaveLength(300);
  });

  test.each([
    ['a hash before the writers', hashed(OTHER_HASH)],
    ['a patch of an unknown vector', request({ patches: [{ index: 0, base: OTHER_HASH, removed: [] }] })],
  ])('closes the link on %s', (_, message) => {
    const { subject, link } = createLinked();
    subject.receive(link, message);
    expect(subject.closes).toEqual([link]);
  });
});

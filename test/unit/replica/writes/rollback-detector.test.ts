import { describe, expect, test } from '@jest/globals';
import {
  answer,
  BUCKET,
  chunk,
  buildDigest,
  op,
  writerId,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';
import { EMPTY_BATCH, TestStore } from '../store.ts';

describe('unknown writes under the local writer id', () => {
  test.each(['vectors', 'gcWatermarks'] as const)('handles those in the stored %s', (which) => {
    const before = new TestStore();
    const row = { bucket: BUCKET, writerId: writerId('m'), intervals: [1, 5] };
    before.commit({ ...EMPTY_BATCH, [which]: [row] });
    const subject = new TestReplica({}, new TestStore(undefined, before));
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
    // The stored GC watermark may list writes that appear nowhere else in the store. In that case the
    // replica must switch to a new writer id, because other peers may still have those writes.
    const keepsWriterId = subject.replica.core.writerId === writerId('m');
    expect(keepsWriterId).toBe(which === 'vectors');
  });

  test('retires the writer id when a vector reports them', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-9')]] });
    subject.advance(1);
    expect(subject.replica.core.writerId).not.toBe(writerId('m'));
  });

  test('retires the writer id when they arrive in a repair response', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
    subject.advance(100);
    const [asked] = subject.sent('deltaRequest');
    const mine = op('a', 1, 1, 'k');
    const claims = vector('a:1-1');
    subject.receive(link, chunk({ request: asked?.request ?? 0, entries: [mine], claims, last: true }));
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-2')]] });
    subject.advance(100);
    const askedAgain = subject.sent('deltaRequest')[0];
    subject.receive(link, { type: 'repairRequired', request: askedAgain?.request ?? 0 });
    subject.advance(1);
    const start = { vector: vector('a:1-2'), gcWatermark: vector('') };
    for (let n = 0; n < 3; n++) {
      const { request } = subject.sent('compare')[0] ?? { request: 0 };
      subject.receive(link, { type: 'differ', request, n, blocks: [0], start: n === 0 ? start : null });
      subject.advance(1);
    }
    const [listing] = subject.sent('listing');
    expect(listing?.items).toMatchObject([{ key: 'k' }]);
    const { request, n } = listing ?? { request: 0, n: 0 };
    const lost = op('m', 7, 2, 'k', 'lost');
    subject.receive(link, answer({ request, n, entries: [lost] }));
    expect(formatVector(subject.bucket.vector)).toBe('a:1-1 m:7-7');
    subject.advance(1);
    expect(subject.replica.core.writerId).not.toBe(writerId('m'));
  });

  describe('when this peer reused sequence numbers while it had no neighbours', () => {
    /**
     * Creates a peer whose store was rolled back to its first write. The peer then writes keys `z1` and `z2`.
     */
    const createRolledBack = (): TestReplica => {
      const before = new TestReplica();
      before.write(['first', '1']);
      const restored = new TestStore(undefined, before.storage);
      const subject = new TestReplica({}, restored);
      subject.write(['z1', '1']);
      subject.write(['z2', '2']);
      return subject;
    };
    const expectNewWriterId = (subject: TestReplica): void => {
      subject.advance(1);
      const currentId = subject.replica.core.writerId;
      expect(currentId).not.toBe(writerId('m'));
      expect(subject.get('z1')?.writerId).toBe(currentId);
      expect(subject.get('z2')?.writerId).toBe(currentId);
      // The replica has removed the reused sequence numbers from its version vector, so that it will fetch
      // the original writes from other peers.
      expect(subject.bucket.vector.get(writerId('m'))).toEqual([1, 1]);
      expect(subject.data).toEqual({ first: '1', z1: '1', z2: '2' });
    };

    test.each(['m:1-2', 'm:1-3 a:1-1'])('retires the writer id when a neighbour covers %s', (covered) => {
      const subject = createRolledBack();
      const link = subject.connect('B');
      subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
      expectNewWriterId(subject);
    });

    test('retires the writer id when a neighbour has the same vector but different data', () => {
      const subject = createRolledBack();
      const digest = buildDigest('m:1-3', [op('m', 2, 1, 's1')]);
      subject.connect('B', { hello: { buckets: [digest] } });
      expectNewWriterId(subject);
      expect(subject.logEvents).not.toContain('divergence');
    });

    test('still detects the rollback after a neighbour leaves without sending its vector', () => {
      const subject = createRolledBack();
      const link = subject.connect('A');
      subject.write(['z3', '3']);
      subject.handle({ kind: 'linkClosed', link, reason: 'cut' });
      subject.write(['z4', '4']);
      subject.receive(subject.connect('B'), {
        type: 'vectors',
        reply: false,
        buckets: [[BUCKET, vector('m:1-2')]],
      });
      subject.advance(1);
      expect(subject.replica.core.writerId).not.toBe(writerId('m'));
    });

    test('keeps the writer id when a neighbour started from a copy of this store', () => {
      const subject = createRolledBack();
      const entries = [...subject.storage.cells(BUCKET, {})].flat();
      const link = subject.connect('B', { hello: { buckets: [buildDigest('m:1-3', entries)] } });
      subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-3 b:1-1')]] });
      subject.advance(1);
      expect(subject.replica.core.writerId).toBe(writerId('m'));
    });

    test('keeps the writer id if no neighbour had those sequence numbers, even after the writes replicate', () => {
      const subject = createRolledBack();
      const link = subject.connect('B');
      subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-1')]] });
      subject.write(['z3', '3']);
      subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-4')]] });
      const other = subject.connect('C');
      subject.receive(other, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-4')]] });
      subject.advance(1);
      expect(subject.replica.core.writerId).toBe(writerId('m'));
    });
  });
});

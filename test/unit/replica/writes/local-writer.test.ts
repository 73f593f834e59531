import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { type Stamp, createStamp, stampMillis } from '../../../../src/model/timestamp.ts';
import type { OpResult } from '../../../../src/replica/core/inputs-and-effects.ts';
import { BUCKET, chunk, buildDigest, EPOCH, op, writerId, push, TestReplica, vector } from '../builders.ts';
import { TestStore } from '../store.ts';

const HOUR = 3_600_000;

/** Returns the results of a write, or throws its error. */
function unwrap(outcome: ReturnType<TestReplica['write']>): readonly OpResult[] {
  if (outcome instanceof RumeurError) throw outcome;
  return outcome;
}

/** Returns the error code of a write, or `'OK'`. */
const getCode = (outcome: ReturnType<TestReplica['write']>): string =>
  outcome instanceof RumeurError ? outcome.code : 'OK';

describe('writing', () => {
  test('assigns a version and a timestamp, and reports whether the key existed', () => {
    const subject = new TestReplica();
    const [first] = unwrap(subject.write(['k', 'one']));
    expect(first).toMatchObject({
      found: false,
      entry: { writerId: writerId('m'), seq: 1, stamp: createStamp(EPOCH) },
    });
    const [second] = unwrap(subject.write(['k', 'two']));
    expect(second).toMatchObject({ found: true, entry: { seq: 2, stamp: createStamp(EPOCH, 1) } });
    expect(subject.covered).toBe('m:1-2');
  });

  test('keeps the last value when one commit writes a key twice', () => {
    const subject = new TestReplica();
    const step = subject.handle({
      kind: 'writes',
      writes: [{ bucket: BUCKET, ops: ['1', '2'].map((v) => ({ key: 'k', value: v })) }],
    });
    const puts = step.persist?.puts.map(({ before, after }) => ({
      seqBefore: before[0]?.seq,
      seqAfter: after[0]?.seq,
    }));
    expect(puts).toEqual([{ seqBefore: undefined, seqAfter: 2 }]);
    expect(subject.data).toEqual({ k: 2 });
    expect(subject.bucket.permanentKeys).toBe(1);
    const indexed = [...subject.storage.dots(BUCKET, writerId('m'), 1, 9, 'falling')];
    expect(indexed.map(({ seq }) => seq)).toEqual([2]);
  });

  test('applies set, delete and set in order within one commit', () => {
    const subject = new TestReplica();
    const results = unwrap(subject.write(['k', 'a'], ['k', null], ['k', null], ['k', 'b']));
    const found = results.map((r) => r.found);
    expect(found).toEqual([false, true, false, false]);
    expect(subject.data).toEqual({ k: 'b' });
    expect(subject.covered).toBe('m:1-4');
  });

  test.each([
    ['alone', []],
    ['in a batch', [['other', null] as const]],
  ])('a delete of a missing key %s wins against an older write that arrives later', (_, others) => {
    const subject = new TestReplica();
    subject.write(['again', null]);
    subject.advance(10);
    for (const key of ['once', 'again']) {
      const [result] = unwrap(subject.write([key, null], ...others));
      expect(result).toMatchObject({ found: false });
    }
    subject.receiveWrites(subject.connect('A'), op('a', 1, 5, 'once'), op('a', 2, 6, 'again'));
    expect(subject.data).toEqual({});
  });

  test('deletes only stored keys while memory is critical', () => {
    const subject = new TestReplica();
    subject.write(['k', 'v']);
    subject.handle({ kind: 'memory', state: 'critical' });
    expect(subject.write(['missing', null])).toMatchObject({ code: 'MEMORY_FULL' });
    expect(subject.write(['k', null])).toMatchObject([{ found: true }]);
    expect(subject.bucket.permanentKeys).toBe(0);
  });

  test('rejects an unknown bucket', () => {
    const subject = new TestReplica();
    const other = 'other' as typeof BUCKET;
    const step = subject.handle({ kind: 'writes', writes: [{ bucket: other, ops: [] }] });
    expect(step.writeOutcomes?.[0]).toMatchObject({ code: 'BUCKET_UNKNOWN' });
  });

  test('supersedes a value whose timestamp is ahead of the local clock', () => {
    const subject = new TestReplica();
    subject.receiveWrites(subject.connect('A'), op('a', 1, 59_000, 'k'));
    subject.write(['k', 'mine'], ['l', 'mine']);
    expect(subject.data).toEqual({ k: 'mine', l: 'mine' });
    expect(subject.get('k')?.stamp).toBe(createStamp(EPOCH + 59_000, 1));
  });

  test("completes a batch even if the key's current timestamp is exactly at the drift limit", () => {
    const subject = new TestReplica();
    subject.receiveWrites(subject.connect('A'), {
      ...op('a', 1, 0, 'k'),
      stamp: createStamp(EPOCH + 60_000, 0xffff),
    });
    const results = unwrap(subject.write(['k', '1'], ['l', '2'], ['k', '3']));
    expect(results).toHaveLength(3);
    expect(subject.data).toEqual({ k: '3', l: '2' });
  });
});

describe('clock skew', () => {
  test('rejects writes but serves reads when two neighbours disagree with the local clock', () => {
    const subject = new TestReplica();
    subject.connect('A', { hello: { clock: EPOCH - HOUR } });
    expect(getCode(subject.write(['k', 'v']))).toBe('OK');
    subject.connect('B', { hello: { clock: EPOCH - HOUR } });
    expect(getCode(subject.write(['k', 'w']))).toBe('CLOCK_DRIFT');
    expect(subject.data).toEqual({ k: 'v' });
    expect(subject.covered).toBe('m:1-1');
  });

  test('switches writer id after a fast clock is corrected, and rejects only keys with future timestamps', () => {
    const subject = new TestReplica();
    subject.skew = HOUR;
    subject.write(['old', 'ahead']);
    subject.skew = 0;
    subject.connect('A');
    expect(getCode(subject.write(['new', 'v'], ['old', 'v']))).toBe('CLOCK_DRIFT');
    expect(subject.data).toEqual({ old: 'ahead' });
    const [fresh] = unwrap(subject.write(['new', 'v']));
    expect(fresh?.entry?.writerId).not.toBe(writerId('m'));
    expect(fresh?.entry?.seq).toBe(1);
    expect(stampMillis(fresh?.entry?.stamp ?? createStamp(0))).toBe(EPOCH);
    expect(subject.logEvents).toContain('writer-id-changed');
    // The new writer id is also stored. Otherwise a restart would resume the old writer id with its future
    // timestamps.
    expect(subject.storage.writerId).toBe(fresh?.entry?.writerId);
  });

  test('stores the new writer id and clock even if the write is rejected', () => {
    const subject = new TestReplica();
    subject.skew = HOUR;
    subject.write(['old', 'ahead']);
    subject.skew = 0;
    subject.connect('A');
    const step = subject.handle({
      kind: 'writes',
      writes: [{ bucket: BUCKET, ops: [{ key: 'old', value: '1' }] }],
    });
    expect(step.persist?.writerId).toBeDefined();
    expect(step.persist?.clock).toBe(createStamp(EPOCH));
  });

  test('resets the clock and switches writer id when the clock reaches its maximum, even without a link', () => {
    const subject = new TestReplica();
    subject.replica.core.clock.observe((2n ** 64n - 1n) as Stamp);
    const [written] = unwrap(subject.write(['k', 'v']));
    expect(written?.entry?.stamp).toBe(createStamp(EPOCH, 1));
    expect(subject.logEvents).toContain('writer-id-changed');
  });

  test('rejects writes while the wall clock is at the maximum timestamp, until the clock is corrected', () => {
    const subject = new TestReplica();
    subject.skew = 2 ** 48;
    expect(getCode(subject.write(['k', 'v']))).toBe('CLOCK_DRIFT');
    subject.skew = 0;
    const [written] = unwrap(subject.write(['k', 'v']));
    expect(written?.entry?.stamp).toBe(createStamp(EPOCH));
  });

  test('continues from the newest timestamp when the clock goes back and there are no neighbours', () => {
    const subject = new TestReplica();
    subject.write(['k', 'v']);
    const { last } = subject.replica.core.clock;
    subject.skew = -HOUR;
    const [written] = unwrap(subject.write(['k', 'w']));
    expect(written?.entry?.stamp).toBe(last + 1n);
    expect(subject.data).toEqual({ k: 'w' });
    expect(subject.logEvents).not.toContain('writer-id-changed');
  });

  test('discards old clock measurements after a forward jump, such as a sleep, and measures again', () => {
    const subject = new TestReplica();
    const links = ['A', 'B'].map((letter) => subject.connect(letter, { hello: { clock: EPOCH } }));
    const answer = (): void => {
      for (const link of links) {
        for (const { id } of subject.sent('ping', link)) {
          subject.receive(link, { type: 'pong', id, clock: EPOCH });
        }
      }
    };
    answer();
    subject.write(['k', 'v']);
    subject.skew = HOUR;
    expect(getCode(subject.write(['other', 'w']))).toBe('OK');
    answer();
    expect(getCode(subject.write(['k', 'w']))).toBe('CLOCK_DRIFT');
  });

  test('keeps old clock measurements after a backward jump', () => {
    const subject = new TestReplica();
    for (const letter of ['A', 'B']) subject.connect(letter, { hello: { clock: EPOCH } });
    subject.write(['k', 'v']);
    subject.skew = -HOUR;
    expect(getCode(subject.write(['k', 'w']))).toBe('CLOCK_DRIFT');
    subject.skew = 0;
    expect(getCode(subject.write(['k', 'w']))).toBe('OK');
    expect(subject.logEvents).not.toContain('writer-id-changed');
  });

  test('keeps the writer id if the neighbours show that the local clock is wrong', () => {
    const subject = new TestReplica();
    subject.write(['k', 'v']);
    subject.skew = -HOUR;
    for (const letter of ['A', 'B']) subject.connect(letter, { hello: { clock: EPOCH } });
    expect(getCode(subject.write(['k', 'w']))).toBe('CLOCK_DRIFT');
    expect(subject.logEvents).not.toContain('writer-id-changed');
  });
});

describe('a writer id that was used elsewhere', () => {
  /**
   * Creates a peer from an old copy of its store, which contains sequence numbers 1 and 2. The peer then
   * makes `more` new writes.
   */
  function createRestored(more: number): TestReplica {
    const before = new TestReplica();
    before.write(['x', 'before'], ['y', 'before']);
    const subject = new TestReplica({}, new TestStore(undefined, before.storage));
    subject.now = 10;
    for (let i = 0; i < more; i++) subject.write([`own-${i}`, 'mine']);
    return subject;
  }

  test('is replaced before the next write if a neighbour has more writes under it than this peer made', () => {
    const subject = createRestored(0);
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-5')]] });
    const [own] = unwrap(subject.write(['k', 'v']));
    expect(own?.entry?.writerId).not.toBe(writerId('m'));
    expect(subject.logEvents).toContain('writer-id-changed');
  });

  test('is also replaced when unknown writes with that id arrive in a push or a delta', () => {
    const pushed = createRestored(0);
    pushed.receive(pushed.connect('A'), push(op('m', 5, 5, 'x')));
    pushed.handle({ kind: 'wake' });
    expect(pushed.replica.core.writerId).not.toBe(writerId('m'));
    const pulled = createRestored(0);
    const link = pulled.connect('A', { hello: { buckets: [buildDigest('m:1-2 a:1-1')] } });
    pulled.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-2 a:1-1')]] });
    pulled.advance(100);
    const [asked] = pulled.sent('deltaRequest');
    expect(pulled.replica.core.writerId).toBe(writerId('m'));
    pulled.receive(link, chunk({ request: asked?.request ?? 0, claims: vector('m:3-3 a:1-1'), last: true }));
    pulled.handle({ kind: 'wake' });
    expect(pulled.replica.core.writerId).not.toBe(writerId('m'));
  });

  test('rewrites recent writes under the new id, and fetches the original writes that had the same versions', () => {
    const subject = createRestored(2);
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('m:1-6')]] });
    subject.clear();
    subject.advance(100);
    const fresh = subject.replica.core.writerId;
    const [pushed] = subject.sent('push', link);
    expect(pushed?.frame.writerId).toBe(fresh);
    expect(pushed?.frame.entries.map(({ seq, key }) => [seq, key])).toEqual([
      [1, 'own-0'],
      [2, 'own-1'],
    ]);
    expect(subject.get('own-1')).toMatchObject({ writerId: fresh, seq: 2 });
    // Other peers store different writes under sequence numbers 3 and 4, so the replica must request them.
    const [asked] = subject.sent('deltaRequest');
    expect(asked?.vector.get(writerId('m'))).toEqual([1, 2]);
    expect(subject.bucket.vector.get(fresh)).toEqual([1, 2]);
    expect(subject.data).toEqual({ x: 'before', y: 'before', 'own-0': 'mine', 'own-1': 'mine' });
  });

  test('rewrites deletes too', () => {
    const subject = createRestored(0);
    subject.write(['x', null]);
    subject.receive(subject.connect('A'), {
      type: 'vectors',
      reply: false,
      buckets: [[BUCKET, vector('m:1-6')]],
    });
    subject.handle({ kind: 'wake' });
    expect(subject.get('x')).toMatchObject({ writerId: subject.replica.core.writerId, value: null });
  });

  test('is kept when a neighbour covers only writes that this peer made', () => {
    const subject = createRestored(2);
    const link = subject.connect('A');
    for (const covered of ['m:1-2', 'm:1-4']) {
      subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
    }
    subject.advance(100);
    expect(subject.replica.core.writerId).toBe(writerId('m'));
  });
});

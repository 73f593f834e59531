/*
 * The replica applies writes a frame at a time, and falls back to one write at a time for the rest. These
 * tests run the same inputs both ways, and compare everything that can be observed.
 */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import type { Entry, UnsealedEntry } from '../../../../src/model/entry.ts';
import { POLICIES, type PolicyName } from '../../../../src/model/policies/policy.ts';
import { toVersionRef } from '../../../../src/model/renewals-and-invalidations.ts';
import { stampMillis } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { LocalOp } from '../../../../src/model/write-op.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { FrameUpdate, listChanges } from '../../../../src/replica/core/frame-update.ts';
import type { Effects } from '../../../../src/replica/core/inputs-and-effects.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { BUCKET, EPOCH, op, push, TestReplica } from '../builders.ts';
import { TestStore } from '../store.ts';

afterEach(() => void jest.restoreAllMocks());

const describeEntry = ({ key, writerId, seq, stamp, value, check, meta }: Entry): string =>
  JSON.stringify([key, writerId, seq, `${stamp}`, value, check, meta]);
const describeCell = (cell: Cell): string[] => cell.map(describeEntry);

function describeOutcome(outcome: NonNullable<Effects['writeOutcomes']>[number]): unknown {
  if (outcome instanceof Error) return outcome.code;
  return outcome.map(({ found, entry, cell }) => ({
    found,
    entry: entry && describeEntry(entry),
    cell: describeCell(cell),
  }));
}

function describeEffects({ persist, changes, writeOutcomes = [], sends }: Effects): unknown {
  return {
    puts: persist?.puts.map(({ before, after }) => [describeCell(before), describeCell(after)]),
    vectors: persist?.vectors,
    changes: listChanges(changes).map(({ entry, before, cell, from }) => ({
      entry: describeEntry(entry),
      before: describeCell(before),
      cell: describeCell(cell),
      from,
    })),
    outcomes: writeOutcomes.map(describeOutcome),
    sends: sends.length > 0,
  };
}

function describeState({ bucket, storage, covered, replica }: TestReplica): unknown {
  const { permanentKeys, collectable, hashTree } = bucket;
  // A copy of the store computes its totals in the same way as a replay of the log.
  const replayed = new TestStore(undefined, storage).initial.buckets.get(BUCKET);
  if (replayed) {
    expect(replayed.permanentKeys).toEqual(permanentKeys);
    expect(replayed.collectable).toEqual(collectable);
    expect(replayed.hashTree.total.toText()).toBe(hashTree.total.toText());
    expect(replayed.hashTree.ttl.read(0)).toEqual(hashTree.ttl.read(0));
  }
  const { writes, conflicts } = replica.core.counters;
  return {
    cells: [...storage.cells(BUCKET, {})].map(describeCell),
    totals: [
      permanentKeys,
      collectable,
      bucket.conflicts?.count,
      hashTree.total.toText(),
      hashTree.ttl.read(0),
    ],
    progress: [covered, replica.core.clock.last, writes, conflicts],
  };
}

const key = fc.constantFrom('a', 'b', 'c', 'd', 'é');
const expiresAt = fc.constantFrom(undefined, undefined, EPOCH - 1, EPOCH + 90_000);
interface RemoteWrite {
  readonly key: string;
  readonly value: string | null;
  readonly expiresAt: number | undefined;
  /** Picks an earlier write, which this write amends (`lww`) or has seen (causal policies). */
  readonly refersTo: number | null;
  /** Milliseconds since the previous write of the same writer. */
  readonly delay: number;
}

interface RemoteFrame {
  readonly writer: string;
  readonly writes: readonly RemoteWrite[];
}

const remoteWrite = fc.record({
  key,
  value: fc.constantFrom('x', 'ü', null),
  expiresAt,
  refersTo: fc.option(fc.nat(), { freq: 2 }),
  delay: fc.integer({ min: 1, max: 3 }),
});
const remoteFrame = fc.record({
  writer: fc.constantFrom('a', 'b', 'c'),
  writes: fc.array(remoteWrite, { minLength: 1, maxLength: 6 }),
});

/** Appends the writes of a frame to `history`, which later writes may refer to. Returns the new writes. */
function appendWrites(policy: PolicyName, { writer, writes }: RemoteFrame, history: UnsealedEntry[]) {
  return writes.map((write) => {
    const previous = history.findLast(({ writerId }) => writerId.startsWith(writer));
    const previousAt = previous ? stampMillis(previous.stamp) - EPOCH : 0;
    const seq = (previous?.seq ?? 0) + 1;
    const earlier = write.refersTo === null ? undefined : history[write.refersTo % history.length];
    let entry = op(writer, seq, previousAt + write.delay, earlier?.key ?? write.key, write.value);
    if (write.expiresAt && write.value) entry = { ...entry, meta: { expiresAt: write.expiresAt } };
    if (earlier && policy === 'lww') {
      entry = { ...entry, meta: { ...entry.meta, amends: toVersionRef(earlier) } };
    } else if (earlier) {
      entry = { ...entry, context: VersionVector.fromDots([earlier]) };
    }
    history.push(entry);
    return entry;
  });
}

describe('a received frame', () => {
  const policies = POLICIES.filter((policy) => policy !== 'leader');

  test.each(policies)('has the same effects as its single writes, under the policy %s', async (policy) => {
    const run = (turns: RemoteFrame[][]): unknown => {
      const subject = new TestReplica({ buckets: { [BUCKET]: { policy } } });
      const link = subject.connect('A');
      const history: UnsealedEntry[] = [];
      const effects = turns.map((frames) => {
        const pushes = frames.map((frame) => push(...appendWrites(policy, frame, history)));
        return describeEffects(subject.receive(link, ...pushes));
      });
      expect(subject.closes).toEqual([]);
      return [effects, describeState(subject)];
    };
    await fc.assert(
      fc.property(fc.array(fc.array(remoteFrame, { maxLength: 3 }), { maxLength: 4 }), (turns) => {
        const byFrame = run(turns);
        const spy = jest
          .spyOn(Turn.prototype, 'applyFrame')
          .mockImplementation((_bucket, frame, applyEntry) =>
            frame.entries.forEach((write) => applyEntry?.(write)),
          );
        const byWrite = run(turns);
        spy.mockRestore();
        expect(byFrame).toEqual(byWrite);
      }),
      { numRuns: scaleRuns(120) },
    );
  });

  test('of new keys is applied and stored without an object for each write', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const message = push(...Array.from({ length: 100 }, (_, i) => op('a', i + 1, i + 1, `k${i}`)));
    const entry = jest.spyOn(Frame.prototype, 'entry');
    const { changes, persist } = subject.receive(link, message);
    expect(entry).not.toHaveBeenCalled();
    expect(changes).toEqual([expect.any(FrameUpdate)]);
    expect(persist?.frames).toHaveLength(1);
    expect(subject.bucket.permanentKeys).toBe(100);
  });
});

describe('blind local writes', () => {
  const localOp = fc.oneof(
    {
      weight: 12,
      arbitrary: fc.record(
        {
          key,
          value: fc.constantFrom('1', '"ü"', `"${'x'.repeat(40_000)}"`),
          expiresAt,
          tags: fc.constant(['t']),
        },
        { requiredKeys: ['key', 'value'] },
      ),
    },
    { weight: 5, arbitrary: fc.record({ key, value: fc.constant(null) }) },
    fc.record({ key, value: fc.constant('2'), ifVersion: fc.constant(null) }),
    fc.record({ key, touch: fc.constant(true) }),
  ) as fc.Arbitrary<LocalOp>;
  const step = fc.record({
    remote: fc.option(remoteFrame),
    ops: fc.array(localOp, { maxLength: 10, size: 'max' }),
    /** A large jump backwards restarts the clock, so stored timestamps are then ahead of it. */
    skew: fc.constantFrom(0, 0, 0, 5, -60_500, -70_000),
  });
  const put = { key: 'a', value: '1' };
  const twiceAfterClockJump = [
    { remote: null, ops: [{ ...put, key: 'b' }], skew: 0 as const },
    { remote: null, ops: [put, put], skew: -60_500 as const },
  ];

  test('have the same effects as writes that the policy prepares', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 4 }), (steps) => {
        const run = ({ hasBlindWrites }: { hasBlindWrites: boolean }): unknown => {
          const subject = new TestReplica();
          Object.assign(subject.bucket, { policy: { ...subject.bucket.policy, hasBlindWrites } });
          const link = subject.connect('A');
          const history: UnsealedEntry[] = [];
          const effects = steps.map(({ remote, ops, skew }) => {
            subject.skew = skew;
            if (remote) subject.receive(link, push(...appendWrites('lww', remote, history)));
            const writes = ops.map((write) => ({ bucket: BUCKET, ops: [write] }));
            return describeEffects(subject.handle({ kind: 'writes', writes }));
          });
          const pushed = subject.sent('push').flatMap(({ frame }) => describeCell(frame.entries));
          return [effects, pushed, describeState(subject)];
        };
        expect(run({ hasBlindWrites: true })).toEqual(run({ hasBlindWrites: false }));
      }),
      { numRuns: scaleRuns(200), examples: [[twiceAfterClockJump]] },
    );
  });

  test('become one frame, without a call to the policy to prepare each', () => {
    const subject = new TestReplica();
    subject.connect('A');
    const prepare = jest.spyOn(subject.bucket.policy, 'prepare');
    subject.writeEach(['a', 'x'], ['b', 'x'], ['a', 'y']);
    expect(prepare).not.toHaveBeenCalled();
    expect(subject.sent('push').map(({ frame }) => frame.count)).toEqual([3]);
    expect(subject.data).toEqual({ a: 'y', b: 'x' });
  });

  test('do not keep a reference to the array of tags', () => {
    const subject = new TestReplica();
    const tags = ['a'];
    subject.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'k', value: '1', tags }] }] });
    tags[0] = 'changed';
    expect(subject.get('k')?.meta).toEqual({ tags: ['a'] });
  });

  test('stop the replica if a bug interrupts their frame, so that nothing of it is stored or sent', () => {
    const subject = new TestReplica();
    subject.connect('A');
    jest.spyOn(subject.bucket.policy, 'admit').mockImplementationOnce(() => {
      throw new TypeError('a bug');
    });
    expect(() => subject.writeEach(['a', 'x'], ['a', 'y'])).toThrow('a bug');
    expect(subject.data).toEqual({});
    expect(subject.sent('push')).toEqual([]);
  });
});

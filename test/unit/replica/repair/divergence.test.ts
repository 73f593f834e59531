import { describe, expect, test } from '@jest/globals';
import { compareEntries, type Entry, sealEntry, type UnsealedEntry } from '../../../../src/model/entry.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { op, vector } from '../builders.ts';
import { repairBoth, RepairPeer, runUntilIdle } from './sides.ts';

type Op = UnsealedEntry;
const withContext = (context: string, base: Op): Op => ({ ...base, context: vector(context) });
const total = (base: Op, value: number): Op => ({ ...base, value: `[${value},0]` });

/** Creates two peers that have both applied `ops`. */
function createPair(policy: PolicyName, ...ops: Op[]): { a: RepairPeer; b: RepairPeer } {
  const a = new RepairPeer('A', policy);
  const b = new RepairPeer('B', policy);
  a.applyWrites(...ops);
  b.applyWrites(...ops);
  expect(a.stored).toBe(b.stored);
  return { a, b };
}

/**
 * Runs a repair from both peers at once, and repeats it if they still differ. Then asserts that both store
 * the entries in `live`.
 */
function expectEqualAfterRepair(a: RepairPeer, b: RepairPeer, live: string): void {
  repairBoth(a, b);
  if (a.live !== b.live) repairBoth(a, b);
  expect(a.live).toBe(live);
  expect(b.live).toBe(live);
  expect(a.bucket.stateHash.toText()).toBe(b.bucket.stateHash.toText());
  for (const side of [a, b]) {
    expect(side.isHashValid).toBe(true);
    expect(side.bucket.activeSync).toBeUndefined();
    expect(side.reports.every(({ outcome }) => outcome === 'done')).toBe(true);
  }
}

/** Two writes of key `k` for each policy. The `winner` write supersedes the `loser` write. */
const SUPERSEDING: Record<string, { policy: PolicyName; loser: Op; winner: Op }> = {
  lww: { policy: 'lww', loser: op('x', 1, 1, 'k'), winner: op('y', 1, 2, 'k') },
  fww: { policy: 'fww', loser: op('x', 1, 2, 'k'), winner: op('y', 1, 1, 'k') },
  siblings: {
    policy: 'siblings',
    loser: op('x', 1, 1, 'k'),
    winner: withContext('x:1-1', op('y', 1, 2, 'k')),
  },
  counter: {
    policy: 'counter',
    loser: total(op('x', 1, 1, 'k'), 1),
    winner: total(op('x', 2, 2, 'k'), 2),
  },
};

describe.each(Object.values(SUPERSEDING))(
  'a divergence under the $policy policy',
  ({ policy, loser, winner }) => {
    const formatStored = ({ writerId, seq }: Op): string => `k=${writerId[0] ?? ''}${seq}`;
    const unrelated = policy === 'counter' ? total(op('z', 1, 9, 'm'), 5) : op('z', 1, 9, 'm');

    test('removes an entry that the other side has lost', () => {
      const { a, b } = createPair(policy, loser, winner, unrelated);
      a.loseEntry('m', 'z1');
      expectEqualAfterRepair(a, b, formatStored(winner));
      expect(a.lastReport.dropped).toBe(0);
      expect(b.lastReport.dropped).toBe(1);
    });

    test('replaces an entry that should have been superseded', () => {
      const { a, b } = createPair(policy, loser, winner, unrelated);
      a.forceEntries('k', loser);
      expectEqualAfterRepair(a, b, `${formatStored(winner)} m=z1`);
      expect(a.lastReport.repaired).toBe(1);
      expect(a.lastReport.examples[0]).toMatchObject({ key: 'k', seq: loser.seq, kind: 'superseded' });
    });

    test('replaces a superseded entry even if only the stale side starts a repair', () => {
      const { a, b } = createPair(policy, loser, winner, unrelated);
      a.forceEntries('k', loser);
      a.start('repair');
      runUntilIdle(a, b);
      expect(a.live).toBe(`${formatStored(winner)} m=z1`);
      expect(b.live).toBe(a.live);
    });

    test('keeps the greater value when the two sides store different values under one version', () => {
      const { a, b } = createPair(policy, loser, winner, unrelated);
      const twin = policy === 'counter' ? total(unrelated, 6) : op('z', 1, 9, 'm', 'other');
      b.forceEntries('m', twin);
      expectEqualAfterRepair(a, b, `${formatStored(winner)} m=z1`);
      const greater = [sealEntry(unrelated), sealEntry(twin)].sort(compareEntries)[1] as Entry;
      for (const side of [a, b]) {
        const cell = side.storage.get(side.bucket.name, 'm');
        expect(cell.map((entry) => compareEntries(entry, greater))).toEqual([0]);
      }
      expect([...a.logEvents, ...b.logEvents]).toContain('duplicate-write-id');
    });

    test('keeps only one of the keys when the two sides store one version under different keys', () => {
      const { a, b } = createPair(policy, loser, winner, unrelated);
      b.loseEntry('m', 'z1');
      const twin = { ...unrelated, key: 'n' };
      b.forceEntries('n', twin);
      const [, greater] = [sealEntry(unrelated), sealEntry(twin)].sort(compareEntries);
      expectEqualAfterRepair(a, b, `${formatStored(winner)} ${greater?.key ?? ''}=z1`);
    });

    test('keeps only the common entries when each side has lost a different one', () => {
      const { a, b } = createPair(policy, loser, winner, unrelated);
      a.loseEntry('m', 'z1');
      b.loseEntry('k', `${winner.writerId[0] ?? ''}${winner.seq}`);
      expectEqualAfterRepair(a, b, '');
    });
  },
);

describe('siblings', () => {
  const first = op('x', 1, 1, 'k');
  const second = op('y', 1, 2, 'k');
  const both = withContext('x:1-1 y:1-1', op('z', 1, 3, 'k'));

  test('removes a sibling that another sibling supersedes', () => {
    const { a, b } = createPair('siblings', first, second, both);
    a.forceEntries('k', first, both);
    expectEqualAfterRepair(a, b, 'k=z1');
  });

  test('removes only the sibling that the other side has lost', () => {
    const { a, b } = createPair('siblings', first, second);
    a.loseEntry('k', 'x1');
    expectEqualAfterRepair(a, b, 'k=y1');
  });

  test('restores a lost tombstone, which removes the values that it supersedes', () => {
    const gone = withContext('x:1-1', op('z', 1, 3, 'k', null));
    const { a, b } = createPair('siblings', first, second, gone);
    a.forceEntries('k', first, second);
    expectEqualAfterRepair(a, b, 'k=y1');
    expect(a.stored).toBe('k=y1+-z1');
  });

  test('removes a lost sibling even if the other sibling covers only part of its causal history', () => {
    // The context of write x1 includes write w1. The context of write z1 includes x1 but not w1, so the
    // policy keeps both x1 and z1 as siblings. Peer b then loses x1.
    const early = withContext('w:1-1', first);
    const later = withContext('x:1-1', op('z', 1, 3, 'k'));
    const { a, b } = createPair('siblings', early, later);
    expect(a.live).toBe('k=x1+z1');
    b.loseEntry('k', 'x1');
    expectEqualAfterRepair(a, b, 'k=z1');
  });
});

test('keeps a newer value that the other side has missed', () => {
  const { a, b } = createPair('lww', op('x', 1, 1, 'k'), op('y', 1, 2, 'k'));
  a.forceEntries('k', op('x', 1, 1, 'k'));
  // Only peer b starts a repair, and peer b must keep its own value. Peer a has no newer value, and has never
  // garbage-collected a tombstone that could be newer.
  b.start('repair');
  runUntilIdle(a, b);
  expect(a.live).toBe('k=x1');
  expect(b.live).toBe('k=y1');
  a.start('repair');
  runUntilIdle(a, b);
  expect(a.live).toBe('k=y1');
  expect(b.live).toBe('k=y1');
});

test('verify reports differences and changes nothing', () => {
  const ops = [op('x', 1, 1, 'k'), op('y', 1, 2, 'k'), op('z', 1, 3, 'l'), op('z', 2, 4, 'm')];
  const { a, b } = createPair('lww', ...ops);
  a.forceEntries('k', op('x', 1, 1, 'k'));
  b.loseEntry('l', 'z1');
  b.forceEntries('m', op('z', 2, 4, 'm', 'other'));
  const before = { a: a.stored, b: b.stored };
  repairBoth(a, b, 'verify');
  expect(a.stored).toEqual(before.a);
  expect(b.stored).toEqual(before.b);
  expect(a.lastReport).toMatchObject({
    mode: 'verify',
    outcome: 'done',
    dropped: 0,
    repaired: 0,
    inconclusive: 0,
  });
  expect(listDifferences(a)).toEqual(['k x1 superseded', 'k y1 missing', 'l z1 absent', 'm z2 content']);
  // Peer a lacks write y1. Peer b does not report that write, because peer a has no newer write for the same
  // key.
  expect(listDifferences(b)).toEqual(['k x1 missing', 'l z1 missing', 'm z2 content']);
  expect(a.lastReport.differences).toBe(4);
  expect(b.lastReport.differences).toBe(3);
});

/** Lists the differences that the given peer has found. */
const listDifferences = ({ lastReport: last }: RepairPeer): string[] =>
  last.examples.map(({ key, writerId, seq, kind }) => `${key} ${writerId[0] ?? ''}${seq} ${kind}`).sort();

describe('verify finds entries that only the other side has', () => {
  test('in a block that is empty locally', () => {
    const { a, b } = createPair('lww', op('x', 1, 1, 'k'), op('x', 200_000, 2, 'l'), op('y', 70_000, 3, 'm'));
    a.loseEntry('l', 'x200000');
    a.loseEntry('m', 'y70000');
    repairBoth(a, b, 'verify');
    expect(listDifferences(a)).toEqual(['l x200000 missing', 'm y70000 missing']);
    expect(listDifferences(b)).toEqual(['l x200000 absent', 'm y70000 absent']);
  });

  test('in a bucket that is empty locally', () => {
    const { a, b } = createPair('siblings', op('x', 1, 1, 'k'), op('y', 1, 2, 'k'));
    a.forceEntries('k');
    repairBoth(a, b, 'verify');
    expect(listDifferences(a)).toEqual(['k x1 missing', 'k y1 missing']);
  });

  test('counts all of them and lists 100 examples', () => {
    const ops = Array.from({ length: 3000 }, (_, i) => op('x', i + 1, i, `k${i}`));
    const { a, b } = createPair('lww', ...ops);
    for (const { key, seq } of ops.slice(0, 2500)) a.loseEntry(key, `x${seq}`);
    a.start('verify');
    runUntilIdle(a, b);
    expect(a.lastReport).toMatchObject({ outcome: 'done', differences: 2500 });
    expect(a.lastReport.examples).toHaveLength(100);
  });
});

describe('verify does not report an in-flight write as a difference', () => {
  test.each<[string, PolicyName, Op, Op]>([
    ['a later value', 'lww', op('x', 1, 1, 'k'), op('y', 1, 2, 'k')],
    ['an earlier value', 'fww', op('x', 1, 2, 'k'), op('y', 1, 1, 'k')],
    ['a delete', 'lww', op('x', 1, 1, 'k'), op('y', 1, 2, 'k', null)],
    ['a resolution', 'siblings', op('x', 1, 1, 'k'), withContext('x:1-1', op('y', 1, 2, 'k'))],
    ['a new counter total', 'counter', total(op('x', 1, 1, 'k'), 1), total(op('x', 2, 2, 'k'), 2)],
  ])('%s', (_name, policy, before, after) => {
    const { a, b } = createPair(policy, before);
    b.applyWrites(after);
    repairBoth(a, b, 'verify');
    expect(listDifferences(a)).toEqual([]);
    expect(listDifferences(b)).toEqual([]);
    expect(a.lastReport.inconclusive).toBe(1);
    expect(b.lastReport.inconclusive).toBe(1);
    expect(a.lastReport.lag).toEqual({ behind: 1, ahead: 0 });
    expect(b.lastReport.lag).toEqual({ behind: 0, ahead: 1 });
  });

  test('a delete whose tombstone was already collected', () => {
    const { a, b } = createPair('lww', op('x', 1, 1, 'k'));
    b.applyWrites(op('y', 1, 2, 'k', null));
    b.collectTombstones('k');
    repairBoth(a, b, 'verify');
    expect(listDifferences(a)).toEqual([]);
    expect(listDifferences(b)).toEqual([]);
    expect(a.lastReport.inconclusive).toBe(1);
    expect(b.lastReport.inconclusive).toBe(1);
  });

  test('a new key counts only as lag', () => {
    const { a, b } = createPair('lww', op('x', 1, 1, 'k'));
    b.applyWrites(op('y', 1, 2, 'l'));
    repairBoth(a, b, 'verify');
    expect(a.lastReport).toMatchObject({ differences: 0, inconclusive: 0, lag: { behind: 1 } });
    expect(b.lastReport).toMatchObject({ differences: 0, inconclusive: 0, lag: { ahead: 1 } });
  });
});

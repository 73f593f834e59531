import { describe, expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { isPermanent } from '../../../../src/model/cell.ts';
import { compareEntries, compareWrites, type Entry } from '../../../../src/model/entry.ts';
import { counterValue } from '../../../../src/model/policies/counter.ts';
import { getPolicy } from '../../../../src/model/policies/get-policy.ts';
import { commands, toIncrement, buildKey, play } from './commands.ts';
import { listDots, fold, ModelCluster, type ModelReplica } from './world.ts';

const numRuns = scaleRuns(40);

const KEYS = [0, 1] as const;
const underKey = ({ log, policy }: ModelCluster, index: number): Entry[] =>
  log.filter(({ key }) => key === buildKey(policy.name, index));
const ascending = (entries: readonly Entry[]): string[] => listDots([...entries].sort(compareEntries));

/** Picks writes in a random order, with repeats. */
const pickWrites = (entries: readonly Entry[], picks: readonly number[]): Entry[] =>
  entries.length === 0 ? [] : picks.map((n) => entries[n % entries.length] as Entry);
const picks = fc.array(fc.nat({ max: 999 }), { maxLength: 25, size: 'max' });
const unique = (entries: readonly Entry[]): Entry[] => [...new Set(entries)];

describe.each(['siblings', 'counter', 'set'] as const)('histories under %s', (name) => {
  const policy = getPolicy(name);

  test('keeps exactly the writes that no other writer had seen, regardless of order and duplicates', async () => {
    await fc.assert(
      fc.property(commands(), picks, (list, order) => {
        const world = play(policy, list);
        for (const index of KEYS) {
          const delivered = pickWrites(underKey(world, index), order);
          const cell = fold(policy, delivered);
          const expected = world.unseen(unique(delivered));
          // For counters, ignore tombstones. Delete A may supersede delete B without having seen it. This
          // happens if the causal context of A includes the whole causal context of B.
          const isCompared = (entry: Entry): boolean => name !== 'counter' || isPermanent(entry);
          expect(listDots(cell.filter(isCompared))).toEqual(ascending(expected.filter(isCompared)));
        }
      }),
      { numRuns },
    );
  });

  test('merging two partial states equals applying all their writes', async () => {
    await fc.assert(
      fc.property(commands(), picks, picks, (list, x, y) => {
        const all = underKey(play(policy, list), 0);
        const a = pickWrites(all, x);
        const b = pickWrites(all, y);
        const stateOfB = fold(policy, b);
        const stateOfA = fold(policy, a);
        const merged = fold(policy, stateOfB, stateOfA);
        expect(listDots(merged)).toEqual(listDots(fold(policy, [...a, ...b])));
      }),
      { numRuns },
    );
  });

  test('a write never supersedes a newer write', async () => {
    await fc.assert(
      fc.property(commands(), (list) => {
        const world = play(policy, list);
        for (const entry of world.log) {
          for (const seen of world.getSeenBy(entry)) expect(compareWrites(entry, seen)).toBeGreaterThan(0);
        }
      }),
      { numRuns },
    );
  });

  test('every covered write is current, superseded by a current write, or within the GC watermark', async () => {
    const check = (world: ModelCluster): void => {
      for (const replica of world.replicas) expect(world.lost(replica)).toEqual([]);
    };
    await fc.assert(
      fc.property(commands(), (list) => {
        play(policy, list, { drops: true, check });
      }),
      { numRuns },
    );
  });

  test('collecting tombstones revives nothing, and all replicas converge', async () => {
    await fc.assert(
      fc.property(commands(), (list) => {
        const world = play(policy, list, { drops: true });
        world.heal();
        for (const index of KEYS) {
          const surviving = world.unseen(underKey(world, index));
          const live = ascending(surviving.filter(isPermanent));
          for (const replica of world.replicas) {
            const cell = world.cell(replica, buildKey(name, index));
            expect(listDots(cell.filter(isPermanent))).toEqual(live);
          }
        }
      }),
      { numRuns },
    );
  });
});

describe.each(['siblings', 'set'] as const)('contexts under %s', (name) => {
  test('cover exactly the writes of their key that the writer had seen', async () => {
    await fc.assert(
      fc.property(commands(), (list) => {
        const world = play(getPolicy(name), list);
        for (const entry of world.log) {
          const others = world.log.filter(({ key }) => key === entry.key);
          const named = others.filter((other) => entry.context?.covers(other) === true);
          const seen = others.filter((other) => world.getSeenBy(entry).has(other));
          expect(listDots(named)).toEqual(listDots(seen));
        }
      }),
      { numRuns },
    );
  });
});

test('without deletes the value of a counter is the sum of all increments', async () => {
  await fc.assert(
    fc.property(commands(), (list) => {
      const world = play(getPolicy('counter'), list, { deletes: false });
      const sums = KEYS.map((index) =>
        list
          .filter(({ type, key }) => type.startsWith('write') && key === index)
          .reduce((sum, { by }) => sum + toIncrement(by), 0),
      );
      world.heal();
      for (const replica of world.replicas) {
        const values = ['k', 'l'].map((key) => counterValue(world.cell(replica, key)));
        expect(values).toEqual(sums);
      }
    }),
    { numRuns },
  );
});

test('the value of a counter is the sum of the increments that no delete has seen', async () => {
  const kind = fc.constantFrom('increment', 'increment', 'delete', 'receive', 'receive');
  const step = fc.record({ kind, at: fc.nat(2), pick: fc.nat(999) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const world = new ModelCluster(getPolicy('counter'), 3);
      for (const { kind: action, at, pick } of steps) {
        const replica = world.replicas[at] as ModelReplica;
        const picked = world.log[pick % world.log.length];
        // Each subset of these amounts has a sum of its own.
        if (action === 'increment') world.write(replica, { key: 'k', increment: 2 ** world.log.length });
        else if (action === 'delete') world.write(replica, { key: 'k', value: null });
        else if (picked) world.receive(replica, picked);
      }
      world.heal();
      const deletes = world.log.filter((entry) => !isPermanent(entry));
      let expected = 0;
      for (const [i, entry] of world.log.entries()) {
        const isDeleted = deletes.some((tombstone) => world.getSeenBy(tombstone).has(entry));
        if (isPermanent(entry) && !isDeleted) expected += 2 ** i;
      }
      for (const replica of world.replicas) expect(counterValue(world.cell(replica, 'k'))).toBe(expected);
    }),
    { numRuns: scaleRuns(200) },
  );
});

import { describe, expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { isPermanent } from '../../../../src/model/cell.ts';
import { compareEntries } from '../../../../src/model/entry.ts';
import { counterValue } from '../../../../src/model/policies/counter.ts';
import { getPolicy } from '../../../../src/model/policies/get-policy.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { toIncrement, buildKey, buildOp } from './commands.ts';
import { listDots, type ModelReplica, ModelCluster } from './world.ts';

const numRuns = scaleRuns(60);

/** An old copy of a replica's store. */
type Copy = Pick<ModelReplica, 'writerId' | 'written' | 'vector' | 'cells' | 'clock'>;

const cloneState = ({ writerId, written, vector, cells, clock }: Copy): Copy => ({
  writerId,
  written,
  clock,
  vector: vector.clone(),
  cells: new Map(cells),
});

interface Write {
  readonly key: number;
  readonly by: number;
}

/**
 * Simulates an undetected restore from an old copy of the store, followed by new writes. Those writes reuse
 * old sequence numbers. When the first neighbour connects, its version vector already contains those numbers.
 * The replica therefore switches to a new writer id and repeats the writes under that id.
 */
function reopen(
  world: ModelCluster,
  replica: ModelReplica,
  copy: Copy,
  writes: readonly Write[],
  deletes: boolean,
): void {
  Object.assign(replica, cloneState(copy), { firstSeq: copy.written + 1 });
  const first = world.log.length;
  for (const { key, by } of writes) world.write(replica, buildOp(world.policy.name, key, by, deletes));
  const retired = world.log.splice(first);
  const { writerId, firstSeq, vector, droppedUpTo, written } = replica;
  const formerWriter = { writerId, firstSeq, vector, droppedUpTo };
  // Also reset the clock, which may have been ahead.
  Object.assign(replica, { writerId: world.newWriterId(), firstSeq: 1, written: 0, clock: 0n });
  for (const entry of retired) {
    const cell = world.cell(replica, entry.key);
    if (!cell.includes(entry)) continue;
    replica.cells.set(
      entry.key,
      cell.filter((other) => other !== entry),
    );
    const rewritten = world.issue(replica, entry.key, world.policy.rewrite(entry, formerWriter));
    const seen = [...world.getSeenBy(entry)].filter((other) => !retired.includes(other));
    world.known.set(rewritten, new Set(seen));
  }
  // Forget the sequence numbers that the former writer id has reused.
  if (written >= firstSeq) vector.removeAll(writerId, [firstSeq, written]);
}

const at = fc.integer({ min: 0, max: 2 });
const write = fc.record({ key: fc.constantFrom(0, 0, 0, 1), by: fc.nat({ max: 999 }) });
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant('write' as const), at, write }) },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constant('sync' as const),
      at,
      from: at,
      most: fc.integer({ min: 1, max: 5 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('close' as const), at }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('copy' as const), at }) },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant('reopen' as const),
      copy: fc.nat({ max: 99 }),
      writes: fc.array(write, { maxLength: 5, size: 'max' }),
    }),
  },
);
const steps = fc.array(step, { maxLength: 30, size: 'max' });
/** The type of the lists that `steps` generates. */
type Steps = typeof steps extends fc.Arbitrary<infer T> ? T : never;

/** @returns The resulting cluster, and all writes that the steps requested. */
function play(
  name: PolicyName,
  list: Steps,
  { deletes }: { deletes: boolean },
): { world: ModelCluster; writes: Write[] } {
  const world = new ModelCluster(getPolicy(name), 3);
  const writes: Write[] = [];
  const copies: { replica: ModelReplica; copy: Copy }[] = [];
  for (const action of list) {
    const index = 'at' in action ? action.at : 0;
    const replica = world.replicas[index] as ModelReplica;
    if (action.type === 'write') {
      writes.push(action.write);
      world.write(replica, buildOp(name, action.write.key, action.write.by, deletes));
    } else if (action.type === 'sync') {
      world.sync(world.replicas[action.from] as ModelReplica, replica, action.most);
    } else if (action.type === 'close') {
      // After a clean restart, the replica keeps its writer id.
      replica.firstSeq = replica.written + 1;
    } else if (action.type === 'copy') {
      copies.push({ replica, copy: cloneState(replica) });
    } else {
      const found = copies[action.copy % copies.length];
      if (!found) continue;
      writes.push(...action.writes);
      reopen(world, found.replica, found.copy, action.writes, deletes);
    }
  }
  world.heal();
  return { world, writes };
}

/** Returns the writer id of each current total of the counter. No writer id should appear twice. */
const liveWriterIds = (world: ModelCluster, index: number): string[] => {
  const [replica] = world.replicas as [ModelReplica];
  const cell = world.cell(replica, buildKey('counter', index));
  return cell.filter(isPermanent).map(({ writerId }) => writerId);
};

describe('a store that is restored from an old copy', () => {
  test('no increment is lost or counted twice', async () => {
    await fc.assert(
      fc.property(steps, (list) => {
        const { world, writes } = play('counter', list, { deletes: false });
        for (const index of [0, 1]) {
          const changes = writes.filter(({ key }) => key === index).map(({ by }) => toIncrement(by));
          const sum = changes.reduce((a, b) => a + b, 0);
          for (const replica of world.replicas) {
            const cell = world.cell(replica, buildKey('counter', index));
            expect(counterValue(cell)).toBe(sum);
          }
        }
      }),
      { numRuns },
    );
  });

  test.each(['counter', 'siblings', 'set'] as const)('under %s, all replicas converge', async (name) => {
    await fc.assert(
      fc.property(steps, (list) => {
        const { world } = play(name, list, { deletes: true });
        for (const index of [0, 1]) {
          const cells = world.replicas.map((replica) => listDots(world.cell(replica, buildKey(name, index))));
          expect(cells[1]).toEqual(cells[0]);
          expect(cells[2]).toEqual(cells[0]);
          if (name === 'counter') {
            const writerIds = liveWriterIds(world, index);
            expect(writerIds).toHaveLength(new Set(writerIds).size);
          }
        }
      }),
      { numRuns },
    );
  });

  test.each(['siblings', 'set'] as const)(
    'under %s, no concurrent write is lost and no superseded write reappears',
    async (name) => {
      await fc.assert(
        fc.property(steps, (list) => {
          const { world } = play(name, list, { deletes: true });
          for (const index of [0, 1]) {
            const key = buildKey(name, index);
            const expected = world.unseen(world.log.filter((entry) => entry.key === key));
            for (const replica of world.replicas) {
              const stored = listDots(world.cell(replica, key));
              expect(stored).toEqual(listDots(expected.sort(compareEntries)));
            }
          }
        }),
        { numRuns },
      );
    },
  );
});

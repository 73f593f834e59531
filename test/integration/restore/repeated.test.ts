import { expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import { counter, counterValue } from '../../../src/model/policies/counter.ts';
import { planKey } from '../../../src/services/restore/plan-key.ts';
import { toRestoreEntries } from '../../../src/services/restore/restore-entries.ts';
import type { RestoreEntry } from '../../../src/contract/types/restore.ts';
import { ModelCluster, type ModelReplica } from '../../unit/model/policies/world.ts';

const key = 'tea';
const BACKUP = [{ key, value: '100' }];

function start(size = 3) {
  const world = new ModelCluster(counter, size);
  const at = (peer: number): ModelReplica => world.replicas[peer] as ModelReplica;
  const readCell = (peer: number) => world.cell(at(peer), key);
  return {
    incr: (peer: number, increment: number) => world.write(at(peer), { key, increment }),
    remove: (peer: number) => world.write(at(peer), { key, value: null }),
    sync: (from: number, to: number) => world.sync(at(from), at(to), Infinity),
    heal: () => world.heal(),
    read: (peer: number) => counterValue(readCell(peer)),
    backUp: (peer: number) => toRestoreEntries(counter, readCell(peer).filter(isPermanent), readCell(peer)),
    restore(peer: number, backup: readonly RestoreEntry[] = BACKUP): void {
      const replace = true;
      const plan = planKey(counter, readCell(peer), backup, { replace, takesDefaultTtl: false }, Date.now);
      for (const op of plan?.ops ?? []) world.write(at(peer), op);
    },
  };
}

test('after any history, a counter that all peers restore concurrently counts only later increments', async () => {
  const peer = fc.nat(2);
  const amount = fc.integer({ min: -2, max: 2 });
  const step = fc.record({
    kind: fc.constantFrom('incr', 'remove', 'sync', 'restore'),
    at: peer,
    to: peer,
    amount,
  });
  const history = fc.array(step, { maxLength: 20, size: 'max' });
  await fc.assert(
    fc.property(history, amount, (steps, later) => {
      const cluster = start();
      for (const { kind, at, to, amount: by } of steps) {
        if (kind === 'incr') cluster.incr(at, by);
        else if (kind === 'remove') cluster.remove(at);
        else if (kind === 'sync') cluster.sync(at, to);
        else cluster.restore(at, [{ key, value: String(by) }]);
      }
      for (const at of [0, 1, 2]) {
        cluster.restore(at);
        cluster.incr(at, later);
        expect(cluster.read(at)).toBe(100 + later);
      }
      cluster.heal();
      for (const at of [0, 1, 2]) expect(cluster.read(at)).toBe(100 + 3 * later);
    }),
    { numRuns: 500 },
  );
});

test('an increment that is concurrent with a restore adds only its amount', () => {
  const cluster = start();
  cluster.incr(0, 5000);
  cluster.heal();
  cluster.restore(1);
  cluster.incr(0, 1);
  cluster.heal();
  expect(cluster.read(2)).toBe(101);
});

test('the totals of the backup do not count again when they arrive after the restore', () => {
  const cluster = start();
  cluster.incr(0, 100);
  cluster.restore(1, cluster.backUp(0));
  cluster.heal();
  expect(cluster.read(2)).toBe(100);
});

test('a writer whose replaced total was deleted counts from zero', () => {
  const cluster = start();
  cluster.incr(0, 70);
  cluster.heal();
  cluster.remove(0);
  cluster.restore(1);
  cluster.heal();
  cluster.incr(0, 1);
  expect(cluster.read(0)).toBe(101);
});

test('a counter with more writers than a write can offset gets its value', () => {
  const writers = 250;
  const cluster = start(writers);
  for (let peer = 1; peer < writers; peer++) {
    cluster.incr(peer, 1);
    cluster.sync(peer, 0);
  }
  cluster.restore(0);
  expect(cluster.read(0)).toBe(100);
});

test('a restore does not offset a total that has concurrently started again from zero', () => {
  const cluster = start();
  cluster.incr(0, 10);
  cluster.heal();
  cluster.restore(1);
  cluster.remove(0);
  cluster.incr(0, 1);
  cluster.heal();
  expect(cluster.read(2)).toBe(101);
});

test('an increment does not bring back a restored value that was concurrently deleted', () => {
  const cluster = start();
  cluster.restore(0);
  cluster.heal();
  cluster.remove(1);
  cluster.incr(0, 1);
  cluster.heal();
  expect(cluster.read(2)).toBe(1);
  expect(cluster.backUp(2)).toMatchObject([{ value: '1' }]);
  cluster.restore(2);
  expect(cluster.read(2)).toBe(100);
});

import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { counter, counterValue } from '../../../../src/model/policies/counter.ts';
import { listOverstated } from '../../../../src/model/policies/counter-restatement.ts';
import { hasValue } from '../../../../src/model/ttl.ts';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { ModelCluster, type ModelReplica } from './world.ts';

/** Three members with one counter. Each increment adds a bit of its own, so a read shows which ones count. */
class Members {
  readonly world = new ModelCluster(counter, 3);
  expected = 0n;
  #increments = 0;
  readonly #writerIds = new Map<ModelReplica, WriterId[]>(
    this.world.replicas.map((replica) => [replica, [replica.writerId]]),
  );

  cell = (replica: ModelReplica) => this.world.cell(replica, 'k');

  increment(replica: ModelReplica): void {
    const amount = 2 ** this.#increments++;
    this.world.write(replica, { key: 'k', increment: amount });
    this.expected |= BigInt(amount);
  }

  delete(replica: ModelReplica): void {
    this.expected &= ~BigInt(counterValue(this.cell(replica)));
    this.world.write(replica, { key: 'k', value: null });
  }

  crash(replica: ModelReplica): void {
    replica.writerId = this.world.newWriterId();
    replica.written = 0;
    this.#writerIds.get(replica)?.push(replica.writerId);
  }

  /** The member acts on the announcements of a healed cluster, while another already writes again. */
  restate(replica: ModelReplica): void {
    this.world.heal();
    this.world.write(replica, { key: 'k', value: null, restatesFor: this.#writerIds.get(replica) });
  }

  /** Two members take over the same former ids at once, as they do for a peer that is gone. */
  takeOver(first: ModelReplica): void {
    const { world } = this;
    const formerIds = [...this.#writerIds.values()].flatMap((ids) => ids.slice(0, -1));
    world.heal();
    for (const replica of new Set([first, world.replicas[0]])) {
      world.write(replica, { key: 'k', value: null, restatesFor: formerIds });
    }
  }

  /** Leaves a survivor at the first member. */
  incrementDuringDelete(first: ModelReplica, second: ModelReplica): void {
    this.increment(first);
    this.world.heal();
    this.delete(second);
    this.increment(first);
  }
}

test('restatements change no value, whatever crosses them, and leave no deleted amount', async () => {
  const kind = fc.constantFrom(
    'increment',
    'delete',
    'delete',
    'survive',
    'restate',
    'restate',
    'crash',
    'takeOver',
    'receive',
  );
  const step = fc.record({ kind, at: fc.nat(2), pick: fc.nat(3) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 24, size: 'max' }), (steps) => {
      const members = new Members();
      const { world } = members;
      for (const { kind: action, at, pick } of steps) {
        const replica = world.replicas[at];
        const picked = world.log.at(-1 - pick);
        if (action === 'survive') members.incrementDuringDelete(replica, world.replicas[(at + 1) % 3]);
        else if (action !== 'receive') members[action](replica);
        else if (picked) world.receive(replica, picked);
      }
      const read = () => world.replicas.map((replica) => BigInt(counterValue(members.cell(replica))));
      const expected = world.replicas.map(() => members.expected);
      world.heal();
      expect(read()).toEqual(expected);

      // The first round may only delete the void restatements.
      for (const replica of [...world.replicas, ...world.replicas]) members.restate(replica);
      world.heal();
      expect(read()).toEqual(expected);
      for (const replica of world.replicas) {
        expect(listOverstated(members.cell(replica))).toEqual([]);
        expect(members.cell(replica).some(hasValue)).toBe(members.expected > 0n);
      }
    }),
    { numRuns: scaleRuns(2000) },
  );
});

test('a writer id that returns continues the total that its member has taken over', () => {
  const members = new Members();
  const { world } = members;
  const [member, other, borrower] = world.replicas;
  members.incrementDuringDelete(member, other);
  const { writerId, written } = member;
  members.crash(member);
  members.restate(member);
  world.heal();
  Object.assign(borrower, { writerId, written });
  members.increment(borrower);
  expect(BigInt(counterValue(members.cell(borrower)))).toBe(members.expected);
});

test('a delete of one takeover also applies to a concurrent one', () => {
  const members = new Members();
  const { world } = members;
  const [first, second, departed] = world.replicas;
  members.incrementDuringDelete(departed, first);
  members.crash(departed);
  members.takeOver(second);
  members.delete(first);
  members.increment(second);
  world.heal();
  expect(BigInt(counterValue(members.cell(first)))).toBe(members.expected);
});

test.failing('a delete by a peer that is no member applies after a restatement of a later total', () => {
  const members = new Members();
  const { world } = members;
  const [member, other, outsider] = world.replicas;
  members.incrementDuringDelete(member, other);
  world.heal();
  // The member restates without waiting for the outsider, which is cut off.
  members.delete(outsider);
  members.increment(member);
  world.write(member, { key: 'k', value: null, restatesFor: [member.writerId] });
  world.heal();
  expect(BigInt(counterValue(members.cell(member)))).toBe(members.expected);
});

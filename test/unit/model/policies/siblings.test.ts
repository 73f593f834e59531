import { describe, expect, test } from '@jest/globals';
import type { PutOp } from '../../../../src/model/write-op.ts';
import { siblings } from '../../../../src/model/policies/siblings.ts';
import { listDots, type ModelReplica, ModelCluster } from './world.ts';

const put = (text: string, key = 'k'): PutOp => ({ key, value: text });
const REMOVE: PutOp = { key: 'k', value: null };

function createThreeReplicas(): { world: ModelCluster; a: ModelReplica; b: ModelReplica; c: ModelReplica } {
  const world = new ModelCluster(siblings, 3);
  const [a, b, c] = world.replicas as [ModelReplica, ModelReplica, ModelReplica];
  return { world, a, b, c };
}
const readValues = (world: ModelCluster, replica: ModelReplica): string[] =>
  world.cell(replica, 'k').flatMap(({ value }) => value ?? []);

describe('siblings', () => {
  test('keeps concurrent values until a write that has seen both replaces them', () => {
    const { world, a, b } = createThreeReplicas();
    world.write(a, put('1'));
    world.write(b, put('2'));
    world.sync(a, b, Infinity);
    expect(readValues(world, b).sort()).toEqual(['1', '2']);
    world.write(b, put('3'));
    expect(readValues(world, b)).toEqual(['3']);
  });

  test('filling the gaps in a context never makes it cover a value that the client has not seen', () => {
    const { world, a, b } = createThreeReplicas();
    world.read(a, 'k');
    const [nothing] = world.readings;
    const first = world.write(a, put('1'), nothing);
    const second = world.write(a, put('2'), nothing);
    if (first && second) world.receive(b, second);
    world.read(b, 'k');
    const [, onlySecond] = world.readings;
    world.write(a, put('3'), onlySecond);
    expect(readValues(world, a).sort()).toEqual(['1', '3']);
  });

  test('a deleted write stays superseded on other replicas after the deleting replica collects the tombstone', () => {
    const { world, a, b, c } = createThreeReplicas();
    const old = world.write(b, put('1'));
    for (const to of [a, c]) world.sync(b, to, Infinity);
    world.write(a, REMOVE);
    for (const to of [b, c]) world.sync(a, to, Infinity);
    world.dropTombstones(a);
    world.write(a, put('2'));
    const last = world.write(a, put('3'));
    // The causal context of the last write includes the garbage-collected tombstone, because the gaps between
    // its sequence numbers were filled in. However, that context does not include the deleted write `old`,
    // which was listed only in the context of the tombstone.
    expect(last?.context?.covers(old as never)).toBe(false);
    if (last) world.receive(c, last);
    expect(world.lost(c)).toEqual([]);
    expect(readValues(world, c)).toEqual(['3']);
  });

  test('a delete writes nothing if the client has seen no value', () => {
    const { world, a } = createThreeReplicas();
    world.read(a, 'k');
    world.write(a, put('1'));
    expect(world.write(a, REMOVE, world.readings[0])).toBeUndefined();
    expect(readValues(world, a)).toEqual(['1']);
  });

  test('contexts stay small when their writers also write other keys', () => {
    const { world, a, b } = createThreeReplicas();
    for (let round = 0; round < 20; round++) {
      for (const replica of [a, b]) {
        world.write(replica, put('0', 'other'));
        world.write(replica, put('1'));
      }
      world.sync(a, b, Infinity);
      world.sync(b, a, Infinity);
    }
    const last = world.write(a, put('1'));
    expect(last?.context?.intervalCount()).toBe(2);
  });

  test('rejects increments', () => {
    const { a } = createThreeReplicas();
    expect(() => siblings.prepare([], { key: 'k', increment: 1 }, a)).toThrow(
      expect.objectContaining({ code: 'UNSUPPORTED_BY_POLICY' }),
    );
  });

  test('keeps a value beside a concurrent tombstone', () => {
    const { world, a, b } = createThreeReplicas();
    world.write(a, put('1'));
    world.write(b, put('2'));
    world.sync(a, b, Infinity);
    world.sync(b, a, Infinity);
    world.write(b, REMOVE);
    world.write(a, put('3'));
    world.sync(b, a, Infinity);
    expect(listDots(world.cell(a, 'k'))).toHaveLength(2);
    expect(readValues(world, a)).toEqual(['3']);
  });
});

import { describe, expect, test } from '@jest/globals';
import fc, { anyCharacter } from '../../../tools/properties.ts';
import { hasPermanent } from '../../../../src/model/cell.ts';
import { toSetMemberKey, set, splitSetMemberKey } from '../../../../src/model/policies/set.ts';
import { type ModelReplica, ModelCluster } from './world.ts';

const KEY = toSetMemberKey('k', 'member');
const ADD = { key: KEY, value: 'true' };
const REMOVE = { key: KEY, value: null };
const refused = (code: string): object => expect.objectContaining({ code });

describe('a set', () => {
  test('an add wins over a concurrent remove, even if the member already existed', () => {
    const world = new ModelCluster(set, 2);
    const [a, b] = world.replicas as [ModelReplica, ModelReplica];
    world.write(a, ADD);
    world.heal();
    world.write(a, REMOVE);
    expect(world.write(b, ADD)).toBeDefined();
    expect(hasPermanent(world.cell(a, KEY))).toBe(false);
    world.heal();
    const readPresence = () => world.replicas.map((replica) => hasPermanent(world.cell(replica, KEY)));
    expect(readPresence()).toEqual([true, true]);
    world.write(a, REMOVE);
    world.heal();
    expect(readPresence()).toEqual([false, false]);
    expect(world.write(b, REMOVE)).toBeUndefined();
  });

  test('rejects every op except adding or removing a member', () => {
    const [state] = new ModelCluster(set, 1).replicas as [ModelReplica];
    for (const op of [
      { key: 'k', value: 'true' },
      { key: 'k', value: null },
      { key: KEY, value: '1' },
    ]) {
      expect(() => set.prepare([], op, state)).toThrow(refused('UNSUPPORTED_BY_POLICY'));
    }
    expect(() => set.prepare([], { key: KEY, increment: 1 }, state)).toThrow(
      refused('UNSUPPORTED_BY_POLICY'),
    );
  });

  test('a member key encodes the set and the member', async () => {
    const key = fc.string({ unit: anyCharacter }).filter((text) => !text.includes('\u0000'));
    await fc.assert(
      fc.property(key, fc.string({ unit: anyCharacter }), (k, member) => {
        expect(splitSetMemberKey(toSetMemberKey(k, member))).toEqual({ key: k, member });
      }),
    );
    expect(() => toSetMemberKey('a\u0000b', 'c')).toThrow(refused('KEY_INVALID'));
    expect(splitSetMemberKey('alone')).toEqual({ key: 'alone', member: '' });
  });
});

import { afterEach, describe, expect, test } from '@jest/globals';
import { buildKey, buildValue } from '../../../bench/test-data.js';
import { BaselinePeer } from '../../../bench/peers/baseline.js';
import { eventually } from '../../tools/eventually.js';

describe('the plain peer, the yardstick', () => {
  const peers: BaselinePeer[] = [];
  const open = async (others: readonly BaselinePeer[]): Promise<BaselinePeer> => {
    const peer = await BaselinePeer.open(others.map(({ url }) => url));
    peers.push(peer);
    return peer;
  };
  afterEach(async () => {
    await Promise.all(peers.splice(0).map((peer) => peer.close()));
  });

  test('a set reaches everybody over a ring, and each tells of it', async () => {
    const one = await open([]);
    const two = await open([one]);
    const three = await open([one, two]);
    await eventually('all are connected', () => peers.every((peer) => peer.links() === 2));
    const told: string[] = [];
    for (const [index, peer] of peers.entries()) peer.watch('k', ({ name }) => told.push(`${index} ${name}`));
    for (let i = 0; i < 20; i++) one.set(buildKey('k', i), buildValue(i));
    await eventually('all hold all', () => peers.every((peer) => peer.keys() === 20));
    expect(await three.get(buildKey('k', 7))).toEqual(buildValue(7));
    three.set(buildKey('k', 20), buildValue(20));
    await eventually('the last has arrived', () => peers.every((peer) => peer.keys() === 21));
    // Perhaps twice: what it pulls when it connects may come after the event that brought the same.
    expect(new Set(told).size).toBe(63);
  });

  test('who connects pulls everything, also after a pause', async () => {
    const one = await open([]);
    one.load(Array.from({ length: 50 }, (_, i) => [buildKey('k', i), buildValue(i)]));
    const two = await open([one]);
    await eventually('the newcomer holds all', () => two.keys() === 50);
    two.disconnect();
    await eventually('they are apart', () => one.links() === 0);
    one.set(buildKey('k', 50), buildValue(50));
    two.reconnect();
    await eventually('it has what it missed', () => two.keys() === 51);
  });
});

import { afterEach, describe, expect, test } from '@jest/globals';
import { buildKey, buildValue } from '../../../bench/harness/test-data.ts';
import { BaselinePeer } from '../../../bench/systems/baseline-peer.ts';
import { eventually } from '../../tools/eventually.ts';

describe('BaselinePeer', () => {
  const peers: BaselinePeer[] = [];
  const open = async (others: readonly BaselinePeer[]): Promise<BaselinePeer> => {
    const peer = await BaselinePeer.open(others.map(({ url }) => url));
    peers.push(peer);
    return peer;
  };
  afterEach(async () => {
    await Promise.all(peers.splice(0).map((peer) => peer.close()));
  });

  test('floods a write around a ring of peers, and notifies the watchers on every peer', async () => {
    const one = await open([]);
    const two = await open([one]);
    const three = await open([one, two]);
    await eventually('all are connected', () => peers.every((peer) => peer.links() === 2));
    const events: string[] = [];
    for (const [index, peer] of peers.entries()) {
      peer.watch('k', ({ name }) => events.push(`${index} ${name}`));
    }
    for (let i = 0; i < 20; i++) one.set(buildKey('k', i), buildValue(i));
    await eventually('all peers have all keys', () => peers.every((peer) => peer.keys() === 20));
    expect(await three.get(buildKey('k', 7))).toEqual(buildValue(7));
    three.set(buildKey('k', 20), buildValue(20));
    await eventually('the last key has arrived', () => peers.every((peer) => peer.keys() === 21));
    // Count distinct events. A watcher may fire twice for one write: once for the broadcast, and once for the
    // initial sync.
    const keyCount = 21;
    expect(new Set(events).size).toBe(peers.length * keyCount);
  });

  test('pulls all data on connect and on reconnect', async () => {
    const one = await open([]);
    one.load(Array.from({ length: 50 }, (_, i) => [buildKey('k', i), buildValue(i)]));
    const two = await open([one]);
    await eventually('the new peer has all keys', () => two.keys() === 50);
    two.disconnect();
    await eventually('the peers are disconnected', () => one.links() === 0);
    one.set(buildKey('k', 50), buildValue(50));
    two.reconnect();
    await eventually('the peer has the missed key', () => two.keys() === 51);
  });
});

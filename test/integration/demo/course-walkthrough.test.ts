import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';

// Each test starts up to twenty processes, which is slow on Windows.
jest.setTimeout(120_000);

/**
 * Rumeur originated in a course. These tests follow its walk-through, using the commands that students type.
 */
describe('course walk-through', () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });
  afterEach(() => cluster.stop());

  test('a value set on one peer is readable on the others, including peers that join later', async () => {
    const [p1 = 0, p2 = 0, p3 = 0] = await findFreePorts(3);
    const one = await cluster.start('config1', { port: p1, peers: [p2] });
    const two = await cluster.start('config2', { port: p2, peers: [p1] });
    await one.connected(1);

    expect(await one.cli('set', 'MonChamp', '42')).toEqual({ code: 0, stdout: 'OK\n', stderr: '' });
    await eventually('peer 2 has the value', async () => (await two.get('MonChamp')) === 42);
    expect(await two.cli('get', 'MonChamp')).toEqual({ code: 0, stdout: '42\n', stderr: '' });

    const three = await cluster.start('config3', { port: p3, peers: [`localhost:${p1}`] });
    await three.connected(2);
    await eventually('peer 3 has the value', async () => (await three.get('MonChamp')) === 42);

    // Try every combination of writer and reader.
    const peers = [one, two, three];
    for (const [i, writer] of peers.entries()) {
      expect((await writer.cli('set', 'city', `Lyon ${i}`)).stdout).toBe('OK\n');
      for (const reader of peers) {
        await eventually('the value has arrived', async () => (await reader.get('city')) === `Lyon ${i}`);
        expect((await reader.cli('get', 'city')).stdout).toBe(`Lyon ${i}\n`);
      }
    }
    await cluster.converged();
    expect((await three.cli('keys')).stdout).toBe('MonChamp\ncity\n');

    const hermit = await cluster.start('hermit', { port: 0, peers: [p1], gossip: { discovery: false } });
    await hermit.set('by', 'the hermit');
    await eventually('peer 3 has the value', async () => (await three.get('by')) === 'the hermit');
    const peersOfHermit = await hermit.getPeers();
    expect(peersOfHermit.filter(({ direction }) => direction === 'out')).toHaveLength(1);
  });

  test('addPeer takes effect at once and survives a restart; removePeer blocks a peer until addPeer', async () => {
    const [p1 = 0, p2 = 0] = await findFreePorts(2);
    const one = await cluster.start('one', { port: p1 });
    const two = await cluster.start('two', { port: p2 });
    await one.set('here', 1);
    expect(await two.cli('addPeer', `localhost:${p1}`)).toEqual({ code: 0, stdout: 'OK\n', stderr: '' });
    await eventually('peer two has caught up', async () => (await two.get('here')) === 1);

    await two.kill('SIGTERM');
    await one.set('while away', 2);
    await two.start();
    await eventually('peer two has reconnected', async () => (await two.get('while away')) === 2);

    expect((await one.cli('removePeer', two.id)).stdout).toBe('OK\n');
    await eventually('the link is gone', async () =>
      (await one.getPeers()).every(({ state }) => state !== 'connected'),
    );
    await one.kill('SIGTERM');
    await one.start();
    // Peer two keeps dialling peer one, but its writes must not arrive.
    await eventually('peer two is rejected', () => two.log.includes('PEER_REFUSED'));
    await two.set('kept out', 3);
    const peersOfOne = await one.getPeers();
    expect(peersOfOne.filter(({ state }) => state === 'connected')).toEqual([]);
    expect(await one.get('kept out')).toBeNull();

    expect((await one.cli('addPeer', `127.0.0.1:${p2}`)).stdout).toBe('OK\n');
    await eventually('peer two is accepted again', async () => (await one.get('kept out')) === 3);
  });
});

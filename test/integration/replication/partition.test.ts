import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { Proxy } from '../../tools/proxy.ts';
import { isLong } from '../../tools/long.ts';

const ROUNDS = isLong ? 15 : 2;

describe('two partitioned peers', () => {
  let cluster: Cluster;
  const proxies: Proxy[] = [];
  beforeEach(() => {
    cluster = new Cluster();
  });
  afterEach(async () => {
    await cluster.stop();
    await Promise.all(proxies.splice(0).map((proxy) => proxy.close()));
  });

  test(`accept conflicting writes and converge afterwards, ${ROUNDS} times in a row`, async () => {
    const gossip = { discovery: false, dialBackoffMs: [20, 100] as [number, number] };
    const left = await cluster.start('left', { port: 0, gossip });
    const proxy = await Proxy.to(Number(new URL(left.url).port));
    proxies.push(proxy);
    const right = await cluster.start('right', { port: 0, peers: [proxy.port], gossip });
    const beside = await cluster.start('beside', { port: 0, peers: [right.url], gossip });
    await right.connected(2);

    for (let round = 0; round < ROUNDS; round++) {
      proxy.partition();
      await isolated(left);
      // Both sides write the contested key, and the side that writes last alternates between rounds. Each
      // side also writes its own keys.
      const order = round % 2 === 0 ? [left, right] : [right, left];
      for (const peer of order) {
        await peer.set('contested', `${round} by ${peer.name}`);
        await peer.set(`only ${peer.name} ${round}`, round);
        if (round % 3 === 0) await peer.value('delete', `only ${peer.name} ${round - 1}`);
      }
      proxy.heal();
      const hash = await cluster.converged();
      const values = await Promise.all([left, right, beside].map((peer) => peer.get('contested')));
      expect(new Set(values).size).toBe(1);
      expect(values[0]).toBe(`${round} by ${order[1]?.name ?? ''}`);
      expect(hash).toMatch(/^[0-9a-f]{32}$/);
    }
    expect(await left.get(`only right ${ROUNDS - 1}`)).toBe(ROUNDS - 1);
  });
});

const isolated = (peer: TestPeer): Promise<boolean> =>
  eventually('the partition is detected', async () =>
    (await peer.getPeers()).every(({ state }) => state !== 'connected'),
  );

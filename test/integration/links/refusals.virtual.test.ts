import { afterEach, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { FuturePeer } from '../../tools/future-peer.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { getFinding, runDoctor } from '../doctor/helpers.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test('an unrelated cluster at the address of a former neighbour is refused by name, until addPeer', async () => {
  const cluster = new Cluster();
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => cluster.stop());
  const [shopPort = 0, reusedPort = 0, blogPort = 0, movedPort = 0] = await findFreePorts(4);
  const startPair = async (name: string, port: number, otherPort: number): Promise<[TestPeer, TestPeer]> => {
    const second = await cluster.start(`${name}2`, { port: otherPort });
    const first = await cluster.start(`${name}1`, { port, peers: [otherPort] });
    await first.set(name, 1);
    await eventually('the pair replicates', () => second.get(name));
    await second.kill('SIGTERM');
    return [first, second];
  };
  const [shop] = await startPair('shop', shopPort, reusedPort);
  const [, stopped] = await startPair('blog', blogPort, movedPort);
  const blog = await cluster.start('blog2', { port: reusedPort, dataDir: stopped.dataDir });
  for (const peer of [shop, blog]) {
    await eventually('the refusal is logged', () => /no member in common.*addPeer/.test(peer.log));
    expect((await peer.cli('status')).stdout).toMatch(/CLUSTER_MISMATCH: .*addPeer/);
    const report = await runDoctor([peer.config]);
    expect(getFinding(report, 'CLUSTER_MISMATCH')?.message).toContain('addPeer');
  }
  expect((await shop.cli('get', 'blog')).code).not.toBe(0);
  expect((await blog.cli('get', 'shop')).code).not.toBe(0);

  await shop.value('addPeer', blog.url);
  await eventually('the clusters merge', async () => (await shop.get('blog')) && blog.get('shop'));
}, 90_000);

describe('a conflict of protocol versions', () => {
  const peers = new PeerFixture({ security: { mode: 'off' } });
  afterEach(() => peers.close());

  const getReadyz = async ({ url }: Peer): Promise<number> => (await fetch(`${url}/readyz`)).status;
  const upgrade = async (peer: Peer): Promise<FuturePeer> => {
    const { id, port } = peer;
    await peer.close();
    return peers.track(await FuturePeer.listen({ id, port }));
  };
  const waitForRefusals = (peer: Peer, count: number): Promise<unknown> =>
    eventually('the dials are refused', async () => {
      const rows = await peer.getPeers();
      return rows.filter(({ failure }) => failure?.cause === 'PEER_REFUSED').length === count;
    });
  async function expectNotReady(peer: Peer): Promise<void> {
    const reason = expect.stringContaining('PROTOCOL_MISMATCH');
    expect(await getReadyz(peer)).toBe(503);
    expect((await peer.status()).notReady).toMatchObject({ reason });
    await expect(peer.whenReady({ timeoutMs: 50 })).rejects.toMatchObject({ message: reason });
  }

  test('keeps the running one of two peers ready, but not the starting one', async () => {
    const other = await peers.open('other');
    const config = { peers: [other.url] };
    const running = await peers.open('one', config);
    await running.set('key', 1);
    await running.whenSynced();
    await upgrade(other);
    await waitForRefusals(running, 1);
    expect(await getReadyz(running)).toBe(200);

    await running.close();
    const starting = await peers.open('one', config);
    await waitForRefusals(starting, 1);
    await expectNotReady(starting);
  });

  test('makes a running peer unready while most of its neighbours refuse it', async () => {
    const first = await peers.open('first');
    const second = await peers.open('second', { peers: [first.url] });
    const last = await peers.open('last', { peers: [first.url, second.url] });
    await last.whenSynced();
    await upgrade(first);
    await waitForRefusals(last, 1);
    expect(await getReadyz(last)).toBe(200);
    const future = await upgrade(second);
    await waitForRefusals(last, 2);
    await expectNotReady(last);
    await future.close();
    await last.whenReady({ timeoutMs: 20_000 });
  });
});

import { afterEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(120_000);
const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const getKey = async (peer: Peer): Promise<string> => (await peer.status()).fingerprint ?? '';

test('the evictions by an evicted junior key are void once its own eviction arrives', async () => {
  const ports = await findFreePorts(5);
  const withPort = (i: number): { port: number } => ({ port: ports[i] as number });
  let a = await peers.open('a', withPort(0));
  let b = await peers.openInvited('b', a, withPort(1));
  let offline = await peers.openInvited('off', a, withPort(2));
  let thief = await peers.openInvited('thief', a, withPort(3));
  // The thief does not evict this peer, so it can bring the real eviction to `offline`.
  let spared = await peers.openInvited('spared', a, withPort(4));
  await waitUntilLinked(a, b, offline, thief, spared);
  const keyA = await getKey(a);
  const keyB = await getKey(b);
  const keyOfThief = await getKey(thief);
  await Promise.all([offline.close(), thief.close()]);
  await a.removePeer(keyOfThief, { evict: true });
  const hasEviction = (peer: Peer): boolean => peers.read(peer, 'trustStore').includes('evict');
  await eventually('the running peers have the eviction', () => [b, spared].every(hasEviction));
  await Promise.all([a.close(), b.close(), spared.close()]);

  thief = await peers.open('thief', withPort(3));
  for (const key of [keyA, keyB]) await thief.removePeer(key, { evict: true });
  offline = await peers.open('off', withPort(2));
  await eventually('off has both evictions', () => {
    const evictions = peers.read(offline, 'trustStore').match(/evict/g);
    return evictions?.length === 2;
  });
  a = await peers.open('a', withPort(0));
  b = await peers.open('b', withPort(1));
  spared = await peers.open('spared', withPort(4));
  await waitUntilLinked(a, b, offline, spared);
  await eventually('the thief has no link', async () => !(await isLinked(offline, thief)));
  await a.set('after', 1, { acks: 4, timeoutMs: 20_000 });
  expect(await thief.get('after')).toBeUndefined();
});

test('a senior key undoes its eviction through a peer that was offline', async () => {
  let thief = await peers.open('founder');
  const evictor = await peers.openInvited('evictor', thief);
  let informed = await peers.openInvited('informed', thief);
  let offline = await peers.openInvited('off', thief);
  await waitUntilLinked(thief, evictor, informed, offline);
  const stolenKey = await getKey(thief);
  await Promise.all([offline.close(), thief.close()]);
  await evictor.removePeer(stolenKey, { evict: true });
  const isTrusted = async (): Promise<boolean> =>
    (await informed.getPeers()).some(({ fingerprint }) => fingerprint === stolenKey);
  await eventually('the eviction has arrived', async () => !(await isTrusted()));
  const keyOfEvictor = await getKey(evictor);
  await Promise.all([evictor.close(), informed.close()]);

  thief = await peers.open('founder');
  await thief.removePeer(keyOfEvictor, { evict: true });
  offline = await peers.open('off');
  await thief.addPeer(offline.url);
  await eventually('off has the rival eviction', () => peers.read(offline, 'trustStore').includes('evict'));
  informed = await peers.open('informed');
  await informed.addPeer(offline.url);
  await eventually('the stolen key is trusted again', isTrusted);
  await thief.set('forged', 1);
  await eventually('the write of the thief has arrived', () => informed.has('forged'));
});

test('only the eviction of a senior key warns that it can be undone', async () => {
  const founder = await peers.open('founder');
  const middle = await peers.openInvited('middle', founder);
  const junior = await peers.openInvited('junior', founder);
  await waitUntilLinked(founder, middle, junior);
  expect(await middle.removePeer('junior', { evict: true })).toBeNull();
  const result = await middle.removePeer('founder', { evict: true });
  expect(result?.warning).toMatch(/founder can undo this eviction.*rebuild the cluster with new keys/);
});

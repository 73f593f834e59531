import { afterEach, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const OFF = { security: { mode: 'off' } } as const;
const WAIT = { wait: true };

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

test('the library and HTTP report the same failure, from addPeer and from getPeers', async () => {
  const one = await peers.open('one', OFF);
  const two = await peers.open('two');
  const { failure } = (await one.addPeer(two.url, WAIT)) ?? {};
  expect(failure?.cause).toBe('INVITATION_NEEDED');
  expect(await one.getPeers()).toMatchObject([{ failure }]);
  const added = await fetch(`${one.url}/peers?wait=true`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ url: two.url }),
  });
  expect(await added.json()).toEqual({ success: true, connected: false, failure });
  const listed = await fetch(`${one.url}/peers`);
  expect(await listed.json()).toMatchObject([{ failure }]);
});

test('a refusal that follows the hello does not count as a link', async () => {
  const one = await peers.open('one', OFF);
  const two = await peers.open('two', OFF);
  expect(await one.addPeer(two.url, WAIT)).toEqual({ connected: true });
  await two.removePeer(one.id);
  await eventually('the link is closed', async () => !(await isLinked(one, two)));
  expect(await one.addPeer(two.url, WAIT)).toMatchObject({ failure: { cause: 'PEER_REFUSED' } });
});

test('addPeer reports the refusal of an evicted peer', async () => {
  const one = await peers.open('one');
  const two = await peers.openInvited('two', one);
  await one.removePeer(two.id, { evict: true });
  await eventually('the link is closed', async () => !(await isLinked(two, one)));
  const outcome = await one.addPeer(two.url, WAIT);
  expect(outcome?.failure?.message).toContain('evicted');
});

test('addPeer names another address of the peer itself', async () => {
  const one = await peers.open('one', OFF);
  const alias = await Proxy.to(one.port);
  const outcome = await one.addPeer(`127.0.0.1:${alias.port}`, WAIT);
  await alias.close();
  expect(outcome?.failure?.message).toContain('own address');
});

test('secure peers with one secret and two names are in different clusters', async () => {
  const secretFile = peers.write('secret', '0f8b1c6e5d2a49738c1e7b90a4d35f62c8e1b7a09d4f3526');
  const one = await peers.open('one', { cluster: { secretFile } });
  const two = await peers.open('two', { cluster: { secretFile, name: 'other' } });
  const outcome = await one.addPeer(two.url, WAIT);
  expect(outcome?.failure?.cause).toBe('CLUSTER_MISMATCH');
});

test('a peer of an existing cluster is told to invite the newcomer', async () => {
  const one = await peers.open('one');
  await peers.openInvited('two', one);
  const newcomer = await peers.open('newcomer');
  const outcome = await one.addPeer(newcomer.url, WAIT);
  expect(outcome?.failure?.fix).toContain('`rumeur <config> invite` here');
});

import { afterEach, expect, test } from '@jest/globals';
import type { Socket } from 'node:net';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import type { Peer } from '../../../src/index.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { eventually } from '../../tools/eventually.ts';
import { Intruder, createUnknownIdentity, buildRequest, requestStatus } from '../../tools/intruder.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
const intruder = new Intruder();
afterEach(() => {
  intruder.close();
  return peers.close();
});

const serializeRecords = ({ records }: TrustStore): string[] => records.map(({ json }) => json);

/**
 * Returns a running peer, and the stolen private key of another cluster member. That member is named `m` and
 * is stopped.
 */
async function openWithStolenKey(): Promise<[Peer, TrustStore]> {
  const a = await peers.open('a');
  const m = await peers.openInvited('m', a);
  await m.close();
  return [a, new TrustStore(new KeyPair(peers.read(m, 'key')))];
}

/**
 * Publishes forged trust records through the cluster member `m`. Appends the records to the trust file of
 * `m`, then runs `m` until the peer `to` has received the records.
 */
async function publish(to: Peer, register: TrustStore): Promise<void> {
  const lines = serializeRecords(register);
  peers.write('m/keys/register.ndjson', [peers.read({ name: 'm' }, 'trustStore'), ...lines].join('\n'));
  const m = await peers.open('m');
  await eventually('the records have arrived', () =>
    lines.every((line) => peers.read(to, 'trustStore').includes(line)),
  );
  await m.close();
}

async function authenticate(peer: Peer, identity: TrustStore): Promise<Socket> {
  const channel = await intruder.dial(peer);
  await channel.claim(identity);
  await channel.exchange({ name: 'm', cluster: TEST_CLUSTER });
  return channel.socket;
}

test('a connection that authenticated before its key was evicted can no longer open a link or read the node summary', async () => {
  const [a, stolen] = await openWithStolenKey();
  const beforeEviction = await authenticate(a, stolen);
  expect(await requestStatus(beforeEviction, buildRequest('/node-summary'))).toBe(200);
  const forLink = await authenticate(a, stolen);
  const forReport = await authenticate(a, stolen);
  await a.removePeer(stolen.self, { evict: true });
  const raw = await RawPeer.dial(a.url, undefined, forLink);
  await raw.waitForClose();
  expect(raw.received.map(({ type }) => type)).toEqual(['goodbye']);
  expect(await requestStatus(forReport, buildRequest('/node-summary'))).toBe(403);
});

test('evicting a key closes all links that use the key, whatever peer ids and names they announce', async () => {
  const [a, stolen] = await openWithStolenKey();
  const links: RawPeer[] = [];
  for (const name of ['a', stolen.self]) {
    const raw = await RawPeer.dial(a.url, undefined, await authenticate(a, stolen));
    raw.send(raw.hello({ name }));
    await eventually('the raw peer is linked', async () =>
      (await a.getPeers()).some(({ id }) => id === raw.id),
    );
    links.push(raw);
  }
  await a.removePeer(stolen.self, { evict: true });
  await eventually('all links are closed', () => links.every(({ closed }) => closed), { withinMs: 2000 });
});

test('an evicted voter loses its links, and the other two voters keep working', async () => {
  const voters = await findFreePorts(3);
  const config = {
    cluster: { secretFile: peers.write('secret', createUnknownIdentity().self) },
    buckets: { default: { policy: 'leader', voters, forward: true } },
  } as const;
  const open = (i: number): Promise<Peer> => peers.open(`voter${i}`, { ...config, port: voters[i] ?? 0 });
  const [a, b, m] = await Promise.all([open(0), open(1), open(2)]);
  await eventually('a leader is elected', () => a.set('city', 'Lyon'));
  await waitUntilLinked(a, b, m);
  const status = await m.status();
  await a.removePeer(status.fingerprint ?? '', { evict: true });
  await eventually('the links are closed', async () => !(await isLinked(a, m)) && !(await isLinked(b, m)), {
    withinMs: 2000,
  });
  await eventually('one of the remaining voters is the leader', () => b.set('city', 'Nice'));
});

test('an evicted key cannot admit another key', async () => {
  const [a, stolen] = await openWithStolenKey();
  const second = createUnknownIdentity();
  stolen.declare({ kind: 'admit', subject: second.self, name: 'second' });
  await a.removePeer(stolen.self, { evict: true });
  const channel = await intruder.dial(a);
  expect(await channel.claim(second, { path: serializeRecords(stolen) })).toEqual({
    refused: 'stranger',
  });
});

test('a member cannot evade eviction by admitting a second key, evicting that key and naming a successor', async () => {
  const [a, stolen] = await openWithStolenKey();
  const hidden = createUnknownIdentity();
  const successor = createUnknownIdentity();
  stolen.declare({ kind: 'admit', subject: hidden.self, name: 'hidden' });
  stolen.declare({ kind: 'evict', subject: hidden.self, kept: [successor.self], records: [] });
  await publish(a, stolen);
  await a.removePeer(stolen.self, { evict: true });
  expect((await a.getPeers()).filter(({ fingerprint }) => fingerprint)).toEqual([]);
  hidden.declare({ kind: 'admit', subject: successor.self, name: 'heir' });
  const channel = await intruder.dial(a);
  expect(await channel.claim(successor, { path: serializeRecords(hidden) })).toEqual({
    refused: 'stranger',
  });
});

test('an eviction stays in effect when its record in the trust file is truncated', async () => {
  const [a, stolen] = await openWithStolenKey();
  await a.removePeer(stolen.self, { evict: true });
  await a.close();
  peers.write('a/keys/register.ndjson', peers.read(a, 'trustStore').slice(0, -20));
  // The first time the peer is opened, it repairs the trust file from the store. The second time, the peer
  // uses memory storage, so it can learn of the eviction only from the repaired file.
  for (const config of [{}, { storage: 'memory' }] as const) {
    const again = await peers.open('a', config);
    const channel = await intruder.dial(again);
    expect(await channel.claim(stolen)).toEqual({ refused: 'evicted' });
    await again.close();
  }
});

test('in permissive mode, an unauthenticated link is not offered the trust records', async () => {
  const a = await peers.open('a', { security: { mode: 'permissive' } });
  const raw = await RawPeer.dial(a.url, undefined, intruder.connect(a));
  const hello = await raw.waitFor('hello');
  expect(hello.buckets.map(({ bucket }) => bucket)).toEqual(['default', 'rumeur-writers', 'rumeur-catalog']);
});

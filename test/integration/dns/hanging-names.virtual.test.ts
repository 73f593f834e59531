import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import dns from 'node:dns';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const DEAD = ['dead1.test:3031', 'dead2.test:3031', 'dead3.test:3031'];
/** Node.js runs this many calls of `getaddrinfo` at a time. */
const THREADS = 2;
const fixture = new PeerFixture();
/** The callbacks of the lookups that hang. */
const hanging: ((error: Error) => void)[] = [];
const { lookup } = dns;

beforeEach(() => {
  const fakeLookup = (host: string, options: dns.LookupOptions, callback: () => void): void => {
    const isName = host.endsWith('.test') || host === 'localhost';
    if (!isName) lookup(host, options, callback);
    else if (host.startsWith('dead') || hanging.length >= THREADS) hanging.push(callback);
    else lookup('127.0.0.1', options, callback);
  };
  jest.spyOn(dns, 'lookup').mockImplementation(fakeLookup as never);
  const resolve = (host: string): Promise<string[]> =>
    host.startsWith('dead') ? Promise.reject(new Error('timeout')) : Promise.resolve(['127.0.0.1']);
  jest.spyOn(dns.promises.Resolver.prototype, 'resolve4').mockImplementation(resolve);
  jest.spyOn(dns.promises.Resolver.prototype, 'resolve6').mockImplementation(resolve);
});

async function failLookups(): Promise<void> {
  for (const fail of hanging.splice(0)) fail(Object.assign(new Error('timeout'), { code: 'EAI_AGAIN' }));
  await nextTurn();
}

afterEach(async () => {
  await fixture.close();
  while (hanging.length > 0) await failLookups();
  jest.restoreAllMocks();
});

test.each(['healthy.test', 'localhost'])('a peer links to %s while other names hang', async (host) => {
  const healthy = await fixture.openWith({ allowedHosts: [host] });
  const peer = await fixture.openWith({ peers: DEAD });
  await eventually('a lookup hangs', () => hanging.length > 0);
  await peer.addPeer(`${host}:${new URL(healthy.url).port}`);
  await waitUntilLinked(peer, healthy);
  await peer.clusterStatus();
  expect(hanging).toHaveLength(1);
});

test('a secure peer blocks one thread, names the cause, and starts no lookup after it has closed', async () => {
  const peer = await fixture.open('secure', { ...SECURE, peers: DEAD });
  await eventually('the dials time out', async () => {
    const rows = await peer.getPeers();
    return rows.length > 0 && rows.every((row) => JSON.stringify(row).includes('lookup of the host name'));
  });
  expect(hanging).toHaveLength(1);
  await peer.close();
  await failLookups();
  expect(hanging).toHaveLength(0);
});

test('a client reaches a healthy name while other names hang', async () => {
  const healthy = await fixture.openWith({ allowedHosts: ['healthy.test'] });
  const endpoints = [...DEAD, `healthy.test:${new URL(healthy.url).port}`];
  const db = fixture.track(await connect({ endpoints, timeoutMs: 3_000 }));
  await db.set('k', 1);
  expect(hanging).toHaveLength(1);
});

test('a client that pins a key blocks one thread', async () => {
  const tls = trustFingerprint('A'.repeat(43));
  const connecting = connect({ endpoints: DEAD.map((name) => `https://${name}`), tls, timeoutMs: 500 });
  await expect(connecting).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  expect(hanging).toHaveLength(1);
});

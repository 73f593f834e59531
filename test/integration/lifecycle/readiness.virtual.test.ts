import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Longer than the wait for unreachable peers. */
const LONG_MS = 11_000;
const peers = new PeerFixture(SECURE);
let skippedMs: number;

beforeEach(() => {
  skippedMs = 0;
});
afterEach(() => peers.close());

const open = (name: string, config: Partial<ConfigInput> = {}): Promise<Peer> =>
  peers.open(name, { security: { mode: 'off' }, ...config }, { clock: () => Date.now() + skippedMs });
const probe = async (peer: Peer): Promise<string> => (await fetch(`${peer.url}/readyz`)).text();

test('a peer that is fetching writes stays unready beyond the bounded wait', async () => {
  const source = await open('source');
  const rows = Array.from({ length: 500 }, (_, i) => [`k${i}`, 'x'.repeat(25_000)] as const);
  await Promise.all(rows.map(([key, value]) => source.set(key, value)));
  const proxy = await Proxy.to(source.port);
  proxy.delayMs = 100;
  try {
    const joiner = await open('joiner', { peers: [proxy.port], gossip: { discovery: false } });
    await eventually('the peer is fetching', async () => (await probe(joiner)).includes('up with source'));
    skippedMs = LONG_MS;
    const synced = joiner.whenReady();
    proxy.delayMs = 0;
    await synced;
    expect((await joiner.buckets())['default']?.keys).toBe(500);
  } finally {
    await proxy.close();
  }
});

test('an empty peer that reaches no peer stays unready, and a survivor with data does not', async () => {
  const ports = await findFreePorts(2);
  const start = (i: number): Promise<Peer> => open(`p${i}`, { port: ports[i] as number, peers: ports });
  const first = await start(0);
  skippedMs += LONG_MS;
  expect(await probe(first)).toContain('it is new, and reaches none of its peers');
  expect((await fetch(`${first.url}/livez`)).status).toBe(200);
  const second = await start(1);
  await Promise.all([first.whenReady(), second.whenReady()]);
  await first.set('key', 1);
  await Promise.all([first.close(), second.close()]);

  const survivor = await start(0);
  expect(await probe(survivor)).toContain('waiting for other peers');
  skippedMs += LONG_MS;
  expect(await probe(survivor)).toBe('ok\n');
});

test('an empty peer whose DNS name yields no address stays unready', async () => {
  const peer = await open('alone', { peers: ['dns:rumeur.invalid:3001'] });
  skippedMs = LONG_MS;
  expect(await probe(peer)).toContain('reaches none of its peers');
});

test('a rolling restart that waits for readiness never loses the majority', async () => {
  const ports = await findFreePorts(3);
  const config = { peers: ports, buckets: { default: { policy: 'leader', forward: true } } } as const;
  const start = (i: number): Promise<Peer> => open(`p${i}`, { ...config, port: ports[i] as number });
  const running = await Promise.all([0, 1, 2].map(start));
  await Promise.all(running.map((peer) => peer.whenReady()));
  for (const i of [0, 1, 2]) {
    await running[i]?.close();
    const other = running[(i + 1) % 3] as Peer;
    await eventually('two voters commit a write', () => other.set('round', i));
    const restarted = await start(i);
    running[i] = restarted;
    await restarted.whenReady();
    expect(await restarted.get('round')).toBe(i);
  }
}, 90_000);

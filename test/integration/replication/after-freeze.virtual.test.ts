/** A peer resumes from a freeze, and has missed more writes than its link can carry within a deadline. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();
jest.setTimeout(180_000);

const CONFIG = { cluster: 'after-freeze', gossip: { discovery: false } };
/** This is long enough for the neighbour to close the link. */
const FREEZE_MS = 40_000;

const fixture = new PeerFixture(CONFIG);
let processes: Cluster;
let writer: Peer;
let proxy: Proxy;
let frozen: TestPeer;

beforeEach(async () => {
  processes = new Cluster();
  writer = await fixture.open('writer');
  proxy = fixture.track(await Proxy.to(writer.port));
  await writer.set('cart', 'old');
  frozen = await processes.start('frozen', { ...CONFIG, port: 0, temporary: true, peers: [proxy.port] });
  await eventually('the peer has the first write', async () => (await frozen.get('cart')) === 'old');
  process.kill(frozen.pid as number, 'SIGSTOP');
  await sleep(FREEZE_MS);
  for (let i = 0; i < 50; i++) await writer.set(`file${i}`, randomBytes(10_000));
  await writer.set('cart', 'new', { acks: 'visible' });
  proxy.bytesPerSecond = 20_000;
});
afterEach(async () => {
  await processes.stop();
  await fixture.close();
});

const resume = (): unknown => process.kill(frozen.pid as number, 'SIGCONT');

test('while its neighbour responds, each read fails until the peer has the write', async () => {
  resume();
  const outcomes = new Set<unknown>();
  while (!outcomes.has('new')) {
    const response = await fetch(`${frozen.url}/key/cart`);
    const { value, code } = (await response.json()) as { value?: string; code?: string };
    outcomes.add(value ?? code);
    await sleep(500);
  }
  expect([...outcomes]).toEqual(['CATCHING_UP', 'new']);
});

test('a client gets the write, at another peer or by waiting', async () => {
  resume();
  const patient = fixture.track(await connect(frozen.url, { timeoutMs: 60_000 }));
  const moving = fixture.track(await connect({ endpoints: [frozen.url, writer.url] }));
  const reads = [patient.get('cart'), ...Array.from({ length: 8 }, () => moving.get('cart'))];
  expect(new Set(await Promise.all(reads))).toEqual(new Set(['new']));
});

test.each([
  ['refuses', () => proxy.partition()],
  ['swallows', () => proxy.hold('both')],
])('if the network %s its packets, the peer answers from its own copy', async (_how, cut) => {
  cut();
  resume();
  expect(await frozen.get('cart')).toBe('old');
});

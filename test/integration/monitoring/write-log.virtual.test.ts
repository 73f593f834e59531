import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { ConfigInput } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const BUCKETS = { default: {}, tags: { policy: 'set' } } as const;

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

const start = (name: string, config: Partial<ConfigInput> = {}): Promise<TestPeer> =>
  cluster.start(name, {
    port: 0,
    buckets: BUCKETS,
    gossip: { discovery: false },
    log: { writes: true },
    ...config,
  });

function listMessages({ log }: TestPeer, event = 'write'): string[] {
  const lines = log.split('\n').slice(0, -1);
  const entries = lines.map((line) => JSON.parse(line) as { event?: string; msg: string });
  return entries.filter((entry) => entry.event === event).map(({ msg }) => msg);
}

const waitForWrites = (peer: TestPeer, count: number): Promise<unknown> =>
  eventually(`${peer.name} has logged ${count} writes`, () => listMessages(peer).length >= count);

test('a peer logs the write of a record as a write', async () => {
  const one = await start('one', { buckets: { default: { policy: 'record' } } });
  await one.value('set', 'latte', { price: 500 });
  await waitForWrites(one, 1);
  expect(listMessages(one)).toEqual(['write "latte": made here']);
});

test('a peer logs the key, the origin and the neighbour of each write, but no value', async () => {
  const one = await start('one');
  const two = await start('two', { peers: [one.url], log: {} });
  const three = await start('three', { peers: [two.url] });
  await one.value('set', 'first', 'secret', { acks: 3, idempotencyKey: 'k', consistency: 'stale' });
  await one.value('sadd', 'colours', ['secret'], { bucket: 'tags' });
  await waitForWrites(three, 2);
  await one.value('delete', 'first');
  await waitForWrites(one, 3);
  await waitForWrites(three, 3);
  expect(listMessages(one)).toEqual([
    'write "first": made here',
    'sadd "colours" in tags: made here',
    'delete "first": made here',
  ]);
  expect(listMessages(three).map((message) => message.replace(' (catching up)', ''))).toEqual([
    'write "first": made at one, received from two',
    'sadd "colours" in tags: made at one, received from two',
    'delete "first": made at one, received from two',
  ]);
  expect(one.log + three.log).not.toContain('secret');
  expect(listMessages(two)).toEqual([]);
  expect(two.log).toContain('to see each write here');
});

test('a catch-up names the origin, and counts the writes that it does not show', async () => {
  const count = 3000;
  const one = await start('one');
  for (const prefix of ['a', 'b', 'c']) {
    await one.value(
      'setMany',
      Array.from({ length: count / 3 }, (_, i) => [`${prefix}${i}`, i]),
    );
  }
  const two = await start('two', { peers: [one.url] });
  const countOmitted = (): number =>
    listMessages(two, 'writes-omitted').reduce((sum, message) => sum + parseInt(message), 0);
  await eventually(
    'each write is shown or counted',
    () => listMessages(two).length + countOmitted() === count,
  );
  expect(listMessages(two).length).toBeLessThan(200);
  expect(listMessages(two)[0]).toMatch(/^write "\w+": made at one, received from one \(catching up\)$/);
});

test('the write of a temporary peer, which announces no name, keeps its place in the log', async () => {
  const one = await start('one');
  const guest = await start('guest', { peers: [one.url], temporary: true });
  await guest.set('k', 1);
  await eventually('the write has arrived', async () => (await one.get('k')) === 1);
  await one.value('delete', 'k');
  await waitForWrites(one, 2);
  expect(listMessages(one)[0]).toContain(
    'write "k": made at a temporary or unknown peer, received from guest',
  );
  expect(listMessages(one)[1]).toBe('delete "k": made here');
});

test('a key cannot control the terminal, and the records of the security system stay hidden', async () => {
  const peer = await start('one', { port: (await findFreePorts(1))[0] ?? 0, security: { mode: 'required' } });
  await peer.cli('token', 'create', 'web', '--grant', 'read *:*');
  await peer.cli('set', 'a\u001b[2J\n\u009b\u202e', '1');
  await peer.cli('set', 'k'.repeat(500), '1');
  await waitForWrites(peer, 2);
  expect(listMessages(peer)).toEqual([
    String.raw`write "a\u001b[2J\n\u{9b}\u{202e}": made here`,
    `write "${'k'.repeat(61)}...": made here`,
  ]);
});

test('the pretty log of a start and of a new member has no internal terms', async () => {
  const one = await start('one', { log: { format: 'pretty' } });
  await start('two', { peers: [one.url] });
  await eventually('the member has joined', () => one.log.includes('member two has joined'));
  expect(one.log).not.toMatch(/provenance|tombstone|number:/);
});

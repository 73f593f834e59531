import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { eventually } from '../../tools/eventually.ts';
import { CLI, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { countLines, startWatch } from './watcher.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
let peer: TestPeer;
let watching: ChildProcess | undefined;

beforeAll(async () => {
  cluster = new Cluster();
  const [port = 0] = await findFreePorts(1);
  peer = await cluster.start('one', { port });
});

afterEach(() => {
  watching?.kill('SIGKILL');
});
afterAll(() => cluster.stop());

const watch = (...args: string[]) => startWatch(peer, args, (child) => (watching = child));

test('prints one line per change under the prefix, until interrupted', async () => {
  const { child, seen } = await watch('c');
  await peer.set('city', 'Lyon');
  await peer.set('other', 1);
  await peer.value('set', 'cost', '1.10', { raw: true });
  // The feed sends only the latest state of a key, so an early delete would hide the first write.
  await eventually('both writes are printed', () => countLines(seen.out) === 2);
  await peer.value('delete', 'city');
  await eventually('all changes are printed', () => countLines(seen.out) === 3);
  expect(seen.out).toBe('set city "Lyon"\nset cost 1.10\ndelete city\n');
  const closed = once(child, 'close');
  child.kill('SIGINT');
  await closed;
  expect(child.exitCode).toBe(0);
});

test('reconnects when the peer restarts, and reports the reconnect', async () => {
  const { seen } = await watch('--json');
  await peer.set('before', 1);
  await eventually('the change is printed', () => seen.out.includes('"before"'));
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    seen.err = '';
    await peer.kill(signal);
    await eventually('the disconnect is reported', () => seen.err.includes('lost the connection'));
    await peer.start();
    await eventually('the watch has resumed', () => /reconnected to [^]*watching all keys/.test(seen.err));
    await peer.set(`after ${signal}`, 2);
    await eventually('the change is printed', () => seen.out.includes(`after ${signal}`));
  }
  const changes = seen.out.trim().split('\n');
  expect(changes).toHaveLength(3);
  expect(JSON.parse(changes[2] ?? '')).toEqual({
    bucket: 'default',
    key: 'after SIGKILL',
    value: 2,
    version: expect.stringMatching(/\.\d+$/),
    timestamp: expect.stringMatching(/^[0-9a-f]{16}$/),
    writtenAt: expect.any(Number),
    cursor: expect.any(String),
  });
});

test('resumes after a reconnect, and from the cursor of an earlier run', async () => {
  const { child, seen } = await watch('--json', 'on:');
  await peer.set('on:1', 1);
  await eventually('the change is printed', () => seen.out.includes('on:1'));
  child.kill('SIGINT');
  await peer.set('on:2', 2);
  await peer.set('on:3', 3);
  const [firstLine = ''] = seen.out.split('\n');
  const { cursor } = JSON.parse(firstLine) as { cursor: string };
  const later = await watch('--json', 'on:', '--since', cursor);
  await eventually('the watch is up to date', () => later.seen.out.includes('upToDate'));
  const lines = later.seen.out.trim().split('\n');
  const items = lines.map((line) => JSON.parse(line) as { key?: string });
  const keys = items.map(({ key }) => key);
  // The last item is the `upToDate` marker, which has no key.
  expect(keys).toEqual(['on:2', 'on:3', undefined]);
  // Changes made while the connection is down are printed after the reconnect.
  await peer.kill('SIGTERM');
  await eventually('the disconnect is reported', () => later.seen.err.includes('lost the connection'));
  await peer.start();
  await peer.set('on:4', 4);
  await eventually('the change is printed', () => later.seen.out.includes('on:4'));
});

test('supports publish, subscribe, invalidate --tag and set --acks', async () => {
  const child = spawn(process.execPath, [CLI, peer.config, 'subscribe', 'orders.*'], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  watching = child;
  let out = '';
  let err = '';
  child.stdout.on('data', (text) => (out += String(text)));
  child.stderr.on('data', (text) => (err += String(text)));
  await eventually('the subscription has started', () => err.includes('listening to'));
  expect(await peer.cli('publish', 'orders.new', '{"id": 42}')).toMatchObject({ code: 0, stdout: 'OK\n' });
  await eventually('the message is printed', () => out === 'orders.new {"id":42}\n');
  await peer.value('set', 'cached', 1, { tags: ['t'] });
  expect(await peer.cli('invalidate', '--tag', 't')).toMatchObject({ code: 0, stdout: '1\n' });
  expect(await peer.cli('set', 'kept', 'x', '--acks', '1')).toMatchObject({ code: 0, stdout: 'OK\n' });
  expect(await peer.cli('set', 'kept', 'x', '--acks', '2', '--timeout', '500')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('QUORUM_NOT_REACHED'),
  });
});

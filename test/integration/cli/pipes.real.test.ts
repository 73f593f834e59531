/** Commands whose input or output is a pipe, a FIFO or a file that cannot grow. */
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { CLI, cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { countLines, startWatch } from './watcher.ts';

jest.setTimeout(90_000);

const cluster = new Cluster();
let peer: TestPeer;
let watching: ChildProcess | undefined;

beforeAll(async () => {
  const [port = 0] = await findFreePorts(1);
  peer = await cluster.start('one', { port, buckets: { strict: {}, full: {}, stdin: {}, pipe: {} } });
});
afterEach(() => {
  watching?.kill('SIGKILL');
});
afterAll(() => cluster.stop());

const run = (...args: string[]) => peer.cli(...args);
const path = (name: string) => join(cluster.folder, name);
const watch = (...args: string[]) => startWatch(peer, args, (child) => (watching = child));

test('import --strict can read a FIFO', async () => {
  const pipe = path('pipe.ndjson');
  execFileSync('mkfifo', [pipe]);
  const fromPipe = run('import', pipe, '--strict', '--bucket', 'strict');
  await writeFile(pipe, '{"key":"b","value":1}\n');
  expect(await fromPipe).toMatchObject({ code: 0, stderr: expect.stringContaining('1 key written') });
});

test('an export can write to a FIFO', async () => {
  await run('set', 'a', '1', '--bucket', 'pipe');
  const lines = (await run('export', '-', '--bucket', 'pipe')).stdout;
  expect(lines).toContain('"key":"a","value":1');
  execFileSync('mkfifo', [path('fifo.ndjson')]);
  const [read, exported] = await Promise.all([
    readFile(path('fifo.ndjson'), 'utf8'),
    run('export', path('fifo.ndjson'), '--bucket', 'pipe'),
  ]);
  expect(read).toEqual(lines);
  expect(exported.code).toBe(0);
  const fifoStats = await stat(path('fifo.ndjson'));
  expect(fifoStats.isFIFO()).toBe(true);
});

test.each(['get page', 'export -'])('%s fails if its output file cannot hold everything', async (command) => {
  await run('set', 'page', 'x'.repeat(1500), '--bucket', 'full');
  // A file size limit of one block simulates a full disk.
  const script = `ulimit -f 1; exec "$0" "$1" "$2" ${command} --bucket full > "$3"`;
  const result = spawnSync('sh', ['-c', script, process.execPath, CLI, peer.config, path('short.txt')]);
  expect(result.status).toBe(4);
  expect(String(result.stderr)).toContain('cannot print: EFBIG');
});

test('imports from stdin, and an export exits cleanly when its reader closes the pipe', async () => {
  const lines = Array.from({ length: 20_000 }, (_, i) => `{"key":"k${i}","value":"${'x'.repeat(100)}"}`).join(
    '\n',
  );
  const imported = await cli([peer.config, 'import', '-', '--bucket', 'stdin'], { input: lines });
  expect(imported).toMatchObject({ code: 0, stdout: '' });
  const child = spawn(process.execPath, [CLI, peer.config, 'export', '-', '--bucket', 'stdin'], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  await once(child.stdout, 'data');
  child.stdout.destroy();
  await once(child, 'close');
  expect(child.exitCode).toBe(0);
  expect(stderr).toBe('');
});

test('pauses while its output is not read, and then prints every change exactly once', async () => {
  const { child, seen } = await watch('slow:');
  child.stdout.pause();
  const keys = Array.from({ length: 60 }, (_, i) => `slow:${i}`);
  for (const key of keys) await peer.set(key, 'x'.repeat(100_000));
  // Drop the connection while the watch still has a backlog.
  await peer.kill();
  await peer.start();
  child.stdout.resume();
  await eventually('all changes are printed', () => countLines(seen.out) >= keys.length);
  const printedKeys = seen.out.match(/slow:\d+/g);
  expect(printedKeys?.sort()).toEqual(keys.sort());
});

test('subscribe drops messages with a warning instead of buffering them for a stalled reader', async () => {
  const child = spawn(process.execPath, [CLI, peer.config, 'subscribe', 'flood']);
  watching = child;
  let bytes = 0;
  let err = '';
  child.stderr.on('data', (text) => (err += String(text)));
  await eventually('the subscription has started', () => err.includes('listening to'));
  for (let i = 0; i < 160; i++) await peer.value('publish', 'flood', 'x'.repeat(500_000));
  child.stdout.on('data', (chunk: Buffer) => (bytes += chunk.length));
  await eventually('the command has resubscribed', () => /messages were dropped[^]*listening to/.test(err));
  expect(bytes).toBeLessThan(160 * 500_000);
});

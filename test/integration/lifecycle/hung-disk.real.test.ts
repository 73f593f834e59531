/** A FIFO without a partner blocks a thread in the kernel, as a disk that hangs does. */
import { afterAll, expect, test } from '@jest/globals';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { closeSync, constants, mkdirSync, openSync, readSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { CLI, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';

const testWithFifos = process.platform === 'win32' ? test.concurrent.skip : test.concurrent;
const { O_NONBLOCK, O_RDONLY } = constants;
const TIMEOUT_MS = 60_000;
/** The test repeats Ctrl-C, so the last one may kill a process that is already exiting with 130. */
const INTERRUPTED = [130, null];
const REPORT_OPENING = `--import=data:text/javascript,${encodeURIComponent(`
  import fs from 'node:fs';
  import { syncBuiltinESMExports } from 'node:module';
  const report = (open) => (path, ...rest) => {
    if (String(path).endsWith('1.log')) fs.writeSync(1, 'opening');
    return open(path, ...rest);
  };
  fs.openSync = report(fs.openSync);
  fs.promises.open = report(fs.promises.open);
  syncBuiltinESMExports();`)}`;

const cluster = new Cluster();
const children: ChildProcess[] = [];
afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  await cluster.stop();
});

function createFifo(path: string): string {
  mkdirSync(dirname(path), { recursive: true });
  execFileSync('mkfifo', [path]);
  return path;
}

/** Returns the flag with which a write of the value "hang" to the log never returns. */
function buildHangFlag(name: string): string {
  const fifo = createFifo(join(cluster.folder, `${name}.fifo`));
  const preload = join(cluster.folder, `${name}.cjs`);
  const source = `const fs = require('node:fs');
    const { writev } = fs;
    fs.writev = (fd, parts, ...rest) => {
      if (!Buffer.concat(parts).includes('"hang"')) return writev(fd, parts, ...rest);
      fs.open(${JSON.stringify(fifo)}, 'r', () => undefined);
      console.error('the disk hangs');
    };
    require('node:module').syncBuiltinESMExports();`;
  writeFileSync(preload, source);
  return `--require=${preload}`;
}

async function startAndHang(name: string): Promise<TestPeer> {
  const peer = cluster.configure(name, { port: 0 });
  peer.flags = [buildHangFlag(name)];
  await peer.start();
  (await peer.socket()).emit('set', 'key', 'hang', () => undefined);
  await eventually('the disk hangs', () => peer.log.includes('the disk hangs'));
  return peer;
}

function run(...args: string[]) {
  const child = spawn(NODE, args, { cwd: dirname(CLI), stdio: ['ignore', 'pipe', 'ignore'] });
  children.push(child);
  let stdout = '';
  child.stdout.on('data', (chunk) => (stdout += String(chunk)));
  return { child, getStdout: () => stdout };
}

/** Presses Ctrl-C until the process has ended, and returns its exit code. */
async function interrupt(child: ChildProcess): Promise<number | null> {
  await eventually('the process has ended', () => !child.kill('SIGINT'));
  return child.exitCode;
}

testWithFifos(
  'SIGTERM ends a peer at its time limit',
  async () => {
    const peer = await startAndHang('term');
    const exited = peer.kill('SIGTERM');
    await eventually('the peer has ended', () => !peer.running, { withinMs: 30_000 });
    expect(await exited).toBe(4);
  },
  TIMEOUT_MS,
);

testWithFifos(
  'a second Ctrl-C ends a peer',
  async () => {
    const peer = await startAndHang('interrupt');
    const exited = peer.kill('SIGINT');
    await eventually('the peer has ended', () => !peer.pid || !process.kill(peer.pid, 'SIGINT'));
    expect(INTERRUPTED).toContain(await exited);
  },
  TIMEOUT_MS,
);

testWithFifos(
  'Ctrl-C ends a start that cannot read the log',
  async () => {
    const peer = cluster.configure('starting', { port: 0 });
    createFifo(join(peer.dataDir, '1.log'));
    const { child, getStdout } = run(REPORT_OPENING, CLI, peer.config, 'start');
    await eventually('the peer opens the log', getStdout);
    expect(INTERRUPTED).toContain(await interrupt(child));
  },
  TIMEOUT_MS,
);

testWithFifos(
  'SIGTERM ends an export whose file takes no data',
  async () => {
    const peer = await cluster.start('exporting', { port: 0 });
    await peer.set('large', 'x'.repeat(500_000));
    const fifo = createFifo(join(cluster.folder, 'export.ndjson'));
    const reader = openSync(fifo, O_RDONLY | O_NONBLOCK);
    const { child } = run(CLI, '--url', peer.url, 'export', fifo);
    const buffer = Buffer.alloc(1024);
    const hasReachedValue = (): boolean => {
      readSync(reader, buffer);
      return buffer.includes('xxxx');
    };
    await eventually('the export writes the value', hasReachedValue);
    child.kill('SIGTERM');
    await eventually('the export has ended', () => child.exitCode !== null);
    expect(child.exitCode).toBe(143);
    closeSync(reader);
  },
  TIMEOUT_MS,
);

testWithFifos.each(['Peer.open', 'openShared'])(
  'close rejects, and frees the port: %s',
  async (open) => {
    const program = `
      import { createServer } from 'node:net';
      import { openShared, Peer } from 'rumeur';
      const db = await ${open}({ port: 0, dataDir: '${join(cluster.folder, open)}', log: { level: 'silent' } });
      const { port } = new URL((await db.status()).url);
      db.set('key', 'hang').catch(() => undefined);
      const error = await db.close().catch((thrown) => thrown);
      createServer().listen(Number(port), '127.0.0.1', () => console.log(error?.code));`;
    const { getStdout } = run(buildHangFlag(open), '--input-type=module', '-e', program);
    await eventually('close has settled', getStdout, { withinMs: 40_000 });
    expect(getStdout()).toBe('DISK_FAILED\n');
  },
  TIMEOUT_MS,
);

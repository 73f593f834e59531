/** Each test holds up the main thread of a real peer while it reads a value. */
import { afterAll, expect, jest, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';

jest.setTimeout(60_000);

const testOnUnix = process.platform === 'win32' ? test.skip : test.concurrent;
/** With this, the watchdog's limit is one second. */
const TICK_MS = 50;
const BEYOND_LIMIT_MS = 2_500;

const cluster = new Cluster();
afterAll(() => cluster.stop());

/** Returns a peer that runs `statement` inside its next read of the key. */
async function startWithRead(name: string, statement: string, flags: string[] = []): Promise<TestPeer> {
  const peer = await cluster.start(name, { port: 0 });
  await peer.set('key', 'held up');
  await peer.kill('SIGTERM');
  const preload = join(cluster.folder, `${name}.cjs`);
  const source = `const fs = require('node:fs');
    const threads = require('node:worker_threads');
    const { openSync, readSync, writeSync } = fs;
    let isReady = false;
    const { write } = process.stdout;
    process.stdout.write = (...args) => (isReady = true) && write.apply(process.stdout, args);
    fs.readSync = (fd, bytes, ...rest) => {
      const length = readSync(fd, bytes, ...rest);
      if (!isReady || !Buffer.from(bytes).includes('held up')) return length;
      isReady = false;
      writeSync(2, 'reading');
      ${statement};
      return length;
    };
    threads.Worker = class extends threads.Worker {
      constructor(code, options) {
        super(code, { ...options, workerData: { ...options.workerData, tickMs: ${TICK_MS} } });
      }
    };
    require('node:module').syncBuiltinESMExports();`;
  writeFileSync(preload, source);
  peer.flags = [`--require=${preload}`, ...flags];
  await peer.start();
  return peer;
}

/** Starts the read, and returns when the peer is inside it. */
async function read(peer: TestPeer): Promise<void> {
  (await peer.socket()).emit('get', 'key', () => undefined);
  await eventually('the peer reads the value', () => peer.log.includes('reading'));
}

testOnUnix('a peer ends although its disk hangs in a read', async () => {
  // A FIFO without a partner blocks a thread in the kernel, as a disk that hangs does.
  const fifo = join(cluster.folder, 'fifo');
  execFileSync('mkfifo', [fifo]);
  const peer = await startWithRead('hung', `openSync(${JSON.stringify(fifo)}, 'r')`);
  await read(peer);
  const exited = peer.kill('SIGTERM');
  await eventually('the peer has ended', () => !peer.running);
  expect(await exited).toBe(4);
  await eventually('the peer has said why', () => peer.log.includes('a disk has not responded'));
});

testOnUnix('a peer that was suspended in a read continues', async () => {
  const peer = await startWithRead('suspended', `process.kill(process.pid, 'SIGSTOP')`);
  await read(peer);
  await sleep(BEYOND_LIMIT_MS);
  process.kill(Number(peer.pid), 'SIGCONT');
  expect(await peer.value('get', 'key')).toBe('held up');
});

testOnUnix('a peer that a debugger has paused in a read continues', async () => {
  const peer = await startWithRead('debugged', 'debugger', ['--inspect=127.0.0.1:0']);
  const url = await eventually('the inspector listens', () => /ws:\S+/.exec(peer.log)?.[0] ?? '');
  const inspector = new WebSocket(url);
  const messages: string[] = [];
  inspector.addEventListener('message', ({ data }) => messages.push(String(data)));
  await once(inspector, 'open');
  inspector.send(JSON.stringify({ id: 1, method: 'Debugger.enable' }));
  await eventually('the debugger is on', () => messages.some((text) => text.startsWith('{"id":1,')));
  await read(peer);
  await eventually('the peer is paused', () => messages.some((text) => text.includes('"Debugger.paused"')));
  await sleep(BEYOND_LIMIT_MS);
  inspector.close();
  expect(await peer.value('get', 'key')).toBe('held up');
});

import { afterEach, describe, expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { drawBytes } from '../../tools/seeds.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const fixture = new PeerFixture();
afterEach(() => fixture.close());

async function listen(server: Server): Promise<number> {
  await once(fixture.track(server).listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

async function openPair(): Promise<{ client: Socket; accepted: Socket }> {
  const server = createServer();
  const client = connect(await listen(server), 'localhost');
  const [[accepted]] = (await Promise.all([once(server, 'connection'), once(client, 'connect')])) as [
    [Socket],
    [],
  ];
  fixture.track({ close: () => [client, accepted].map((socket) => socket.destroy()) });
  return { client, accepted };
}

describe('the clock', () => {
  test(
    'jumps to the next timer, and all its readings agree',
    async () => {
      const read = (): number[] => [
        Date.now(),
        new Date().getTime(),
        performance.now(),
        process.hrtime()[0] * 1000,
      ];
      const before = read();
      await once(AbortSignal.timeout(HOUR_MS), 'abort');
      expect(read()).toEqual(before.map((ms) => ms + HOUR_MS));
    },
    2 * HOUR_MS,
  );

  test.failing('ends a test that hangs at its timeout', () => sleep(2 * HOUR_MS), HOUR_MS);

  test('ends a busy wait, and counts it as a block of the event loop', () => {
    const before = performance.eventLoopUtilization().active;
    const until = performance.now() + 200;
    while (performance.now() < until);
    expect(performance.eventLoopUtilization().active - before).toBeCloseTo(200);
  });

  test('fires a timer during a loop over setImmediate', async () => {
    const signal = AbortSignal.timeout(5);
    while (!signal.aborted) await nextTurn();
    expect(signal.reason).toMatchObject({ name: 'TimeoutError' });
  });

  test('keeps the asynchronous context of a timer', async () => {
    const storage = new AsyncLocalStorage<string>();
    const read = new Promise((resolve) =>
      storage.run('mine', () => setTimeout(() => resolve(storage.getStore()))),
    );
    expect(await read).toBe('mine');
  });

  test('waits for files, compression and imports', async () => {
    const path = join(fixture.folder, 'file');
    const bytes = drawBytes(100_000);
    const startedAt = performance.now();
    await writeFile(path, await promisify(gzip)(bytes));
    const restored = await promisify(gunzip)(await readFile(path));
    await import('../../../src/server/spec/docs-routes.ts');
    expect(restored.equals(bytes)).toBe(true);
    expect(performance.now() - startedAt).toBeLessThan(10);
  });
});

describe('the network', () => {
  test('gives both ends their addresses', async () => {
    const { client, accepted } = await openPair();
    expect(accepted.remotePort).toBe(client.localPort);
    expect(client.remotePort).toBe(accepted.localPort);
    expect(accepted.remoteAddress).toBe('127.0.0.1');
  });

  test('refuses a closed port, a taken port and an unknown name', async () => {
    const port = await listen(createServer());
    await expect(once(connect(port + 1), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
    await expect(once(createServer().listen(port), 'listening')).rejects.toMatchObject({
      code: 'EADDRINUSE',
    });
    await expect(once(connect(port, 'peer.invalid'), 'connect')).rejects.toMatchObject({ code: 'ENOTFOUND' });
  });

  test('holds a writer back until the other end reads', async () => {
    const { client, accepted } = await openPair();
    const bytes = drawBytes(2 ** 23);
    client.end(bytes);
    await sleep(1000);
    expect(client.writableFinished).toBe(false);
    expect((await buffer(accepted)).equals(bytes)).toBe(true);
  });

  test('reports a reset', async () => {
    const { client, accepted } = await openPair();
    accepted.resetAndDestroy();
    await expect(buffer(client)).rejects.toMatchObject({ code: 'ECONNRESET' });
  });

  test('times a socket out after its last read', async () => {
    const { client, accepted } = await openPair();
    const startedAt = performance.now();
    client.setTimeout(1000).resume();
    await sleep(600);
    accepted.write('a');
    await once(client, 'timeout');
    expect(Math.round(performance.now() - startedAt)).toBe(1600);
  });

  test('carries fetch', async () => {
    const port = await listen(createHttpServer((request, response) => request.pipe(response)));
    const response = await fetch(`http://localhost:${port}`, { method: 'PUT', body: 'echo' });
    expect(await response.text()).toBe('echo');
  });

  test('carries TLS', async () => {
    const inviter = await fixture.open('one', SECURE);
    const invited = await fixture.openInvited('two', inviter, SECURE);
    await inviter.set('key', 1, { acks: 2 });
    expect(await invited.get('key')).toBe(1);
  });
});

describe('a process', () => {
  test('is silent while it is stopped, and keeps its data when it is killed', async () => {
    const cluster = new Cluster();
    fixture.track({ close: () => cluster.stop() });
    const peer = await cluster.start('one', { port: 4000 });
    await peer.set('key', 1);
    process.kill(peer.pid as number, 'SIGSTOP');
    const reply = peer.get('key');
    expect(await Promise.race([reply, sleep(1000, 'silent')])).toBe('silent');
    process.kill(peer.pid as number, 'SIGCONT');
    expect(await reply).toBe(1);
    expect(await peer.kill('SIGKILL')).toBeNull();
    await expect(once(connect(4000), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
    await peer.start();
    expect(await peer.cli('get', 'key')).toEqual({ code: 0, stdout: '1\n', stderr: '' });
    expect(await peer.kill('SIGTERM')).toBe(0);
    for (const line of peer.log.trim().split('\n')) expect(JSON.parse(line)).toMatchObject({ name: 'one' });
  });

  test('of another program is refused', () => {
    expect(() => spawn('true')).toThrow('cannot run in virtual time');
  });
});

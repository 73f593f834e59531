import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { io } from 'socket.io-client';
import { connect } from '../../../src/client/connect.ts';
import { openShared, type RumeurError } from '../../../src/index.ts';
import { parseConfig } from '../../../src/config/config.ts';
import { registerInstance } from '../../../src/node/register-instance.ts';
import { watchOwner } from '../../../src/node/shared/shared-peer-owner.ts';
import { SharedDirectory } from '../../../src/node/shared/shared-directory.ts';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { readOwner, SharedHost, stopWorker } from './shared-host.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

let host: SharedHost;
beforeEach(() => {
  host = new SharedHost();
});
afterEach(() => host.remove());

const errorWith = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });

describe('calls in one process', () => {
  test('share one connection, and close independently', async () => {
    host.configure({ limits: { clients: 1 } });
    const [first, second] = await Promise.all([openShared(host.config), openShared(host.config)]);
    const changes = second.watch();
    await first.close();
    await first.close();
    await expect(first.get('a')).rejects.toMatchObject({ code: 'CLOSED' });
    await second.set('a', 1);
    expect((await changes.next()).value).toMatchObject({ key: 'a' });
    await second.close();
    const peer = await fixture.openWith(host.config);
    await peer.close();
  });

  test('share across copies of the package, and each copy gets its own error class', async () => {
    host.configure({ limits: { clients: 1 } });
    const copy = join(host.dataDir, 'copy');
    cpSync(join(ROOT, 'dist/lib'), join(copy, 'dist/lib'), { recursive: true });
    cpSync(join(ROOT, 'package.json'), join(copy, 'package.json'));
    symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'), 'junction');
    const program = `
      import { createRequire } from 'node:module';
      import { openShared } from 'rumeur';
      const copy = createRequire(${JSON.stringify(join(copy, 'app.js'))})('rumeur');
      const config = ${JSON.stringify(host.config)};
      const first = await openShared(config);
      const second = await copy.openShared(config);
      await first.set('a', 1);
      await first.close();
      const error = await second.set('a', 2, { ifVersion: null }).catch((thrown) => thrown);
      console.log(error instanceof copy.RumeurError && error.code);
      await second.close();`;
    const args = ['--input-type=module', '-e', program];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT });
    expect(stdout).toBe('PRECONDITION_FAILED\n');
  });
});

describe('the config', () => {
  test('must match that of the owner, until all processes have closed', async () => {
    const db = await openShared(host.config);
    await db.set('kept', 1);
    host.configure({ limits: { clients: 7 }, peers: [1] });
    const refusal = errorWith('CONFIG_INVALID', 'differs in limits.clients, peers');
    await expect(openShared(host.config)).rejects.toMatchObject(refusal);
    await expect(host.open()).rejects.toMatchObject(refusal);
    await db.close();
    const reconfigured = await host.open();
    expect(await reconfigured.get('kept')).toBe(1);
  });

  test('may differ in spelling', async () => {
    host.configure({ peers: [1, 2] });
    const first = await host.open();
    await first.set('a', 1);
    const alias = join(host.dataDir, 'alias');
    symlinkSync(host.dataDir, alias, 'junction');
    host.configure({ peers: [2, 1], dataDir: alias, durability: 'fsync' });
    const second = await host.open();
    expect(await second.get('a')).toBe(1);
  });

  test.each([
    ['storage', { port: 1, storage: 'memory' }],
    ['server', { server: createServer() }],
  ])('is refused if its %s cannot move to another process', async (field, config) => {
    await expect(openShared(config as never)).rejects.toMatchObject(errorWith('CONFIG_INVALID', `${field}:`));
  });

  test('may describe a temporary peer', async () => {
    const member = await fixture.openWith({ ...host.config, dataDir: join(host.dataDir, 'member') });
    host.configure({ temporary: true, peers: [member.url] });
    const first = await host.open();
    const second = await host.open();
    await second.set('before', 1);
    await first.close();
    await second.set('after', 2);
    await second.close();
    expect(await member.getMany(['before', 'after'])).toEqual([1, 2]);
    await member.close();
  });

  test('cannot be shared with Peer.open, and the error names openShared', async () => {
    const peer = await fixture.openWith(host.config);
    await expect(openShared(host.config)).rejects.toMatchObject({
      code: 'IN_USE',
      hint: expect.stringContaining('openShared'),
    });
    await peer.close();
    const db = await openShared(host.config);
    await db.close();
  });
});

describe('access', () => {
  test('to a secure peer needs a token or the secret in the data directory', async () => {
    const [port = 0] = await findFreePorts(1);
    host.configure({ port, host: '0.0.0.0' });
    const first = await host.open();
    const second = await host.open();
    await second.set('a', 1);
    await first.close();
    expect(await second.get('a')).toBe(1);
    await expect(connect(`127.0.0.1:${port}`)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    const groupAndOtherPermissions = statSync(join(host.dataDir, 'shared/owner')).mode & 0o077;
    expect(groupAndOtherPermissions).toBe(0);
    for (const transport of ['websocket', 'polling']) {
      const intruder = io(`http://127.0.0.1:${readOwner(host.dataDir).port}`, {
        transports: [transport],
        reconnection: false,
      });
      await new Promise((resolve) => intruder.once('connect_error', resolve));
    }
  });

  test('never leads to a program that has taken the port of a former owner', async () => {
    const formerOwner = await host.open();
    await formerOwner.close();
    const impostor = createServer((_request, response) => response.flushHeaders()).listen(0, '127.0.0.1');
    await once(impostor, 'listening');
    const record = { ...readOwner(host.dataDir), port: (impostor.address() as AddressInfo).port };
    expect(await watchOwner(record, 10_000, new AbortController().signal)).toEqual({ kind: 'silent' });
    impostor.close();
  });

  test('never leads from a copy of a data directory to the original', async () => {
    const original = await host.open();
    await original.close();
    const copy = join(host.dataDir, 'copy');
    cpSync(join(host.dataDir, 'shared'), join(copy, 'shared'), { recursive: true });
    expect(await new SharedDirectory(copy).readOwner()).toBeUndefined();
  });
});

describe('an owner', () => {
  test('is elected once among simultaneous starts, also if each closes at once', async () => {
    const takeTicket = async (): Promise<number> => {
      const db = await host.open();
      const { value } = await db.bucket('hits').incr('tickets');
      await db.close();
      return value;
    };
    const tickets = await Promise.all(Array.from({ length: 8 }, takeTicket));
    expect(tickets.sort()).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  });

  test('in a worker thread is replaced when the thread is terminated', async () => {
    const program = `
      const { parentPort, workerData } = require('node:worker_threads');
      require('rumeur').openShared(workerData).then(() => parentPort.postMessage('ready'));`;
    const thread = new Worker(program, { eval: true, workerData: host.config });
    await once(thread, 'message');
    const db = await host.open();
    await db.set('a', 1);
    await thread.terminate();
    expect(await db.get('a')).toBe(1);
  });

  test('that is frozen keeps the peer, is named, and blocks no exit', async () => {
    const owner = await host.startWorker();
    const other = await host.startWorker();
    const db = await host.open();
    await db.set('a', 1);
    owner.kill('SIGSTOP');
    await stopWorker(other, 'SIGINT');
    expect(other.exitCode).toBe(0);
    await expect(host.open({ timeoutMs: 300 })).rejects.toMatchObject(
      errorWith('PEER_UNREACHABLE', `process ${owner.pid}`),
    );
    const read = db.get('a');
    owner.kill('SIGCONT');
    expect(await read).toBe(1);
    expect(readOwner(host.dataDir).pid).toBe(owner.pid);
  });

  test('that cannot start is reported, and tries again', async () => {
    const warnings: RumeurError[] = [];
    const owner = await host.startWorker();
    const db = await host.open({ timeoutMs: 2000, onWarning: (error) => warnings.push(error) });
    await db.set('a', 1);
    // While the peer is registered as open in this process, the takeover fails with IN_USE.
    const unblock = registerInstance(parseConfig(host.config));
    await stopWorker(owner, 'SIGKILL');
    await eventually('the failure is reported', () => warnings.length > 0);
    await expect(db.get('a')).rejects.toMatchObject(errorWith('PEER_UNREACHABLE', 'is in use'));
    expect(warnings).toMatchObject([errorWith('IN_USE', 'cannot take over')]);
    unblock();
    expect(await eventually('the takeover succeeds', () => db.get('a'))).toBe(1);
  });

  test('that is killed causes no replay of a write that it may have forwarded', async () => {
    const holder = await host.openFarHolder();
    const owner = await host.startWorker();
    const db = await host.open();
    const far = db.bucket('far');
    await eventually('the holder is reachable', () => far.incr('warm-up'));
    owner.kill('SIGSTOP');
    const written = far.incr('a', 1, { idempotencyKey: 'once' });
    owner.kill('SIGKILL');
    await expect(written).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    await holder.close();
  });
});

describe('a process with canOwn: false', () => {
  const options = { canOwn: false, timeoutMs: 300, onWarning: () => undefined };

  test('does not start the peer', async () => {
    const refusal = errorWith('PEER_UNREACHABLE', 'canOwn: false');
    await expect(openShared(host.config, options)).rejects.toMatchObject(refusal);
  });

  test('does not take over, and finds the next owner', async () => {
    const first = await host.open();
    await first.set('a', 1);
    const worker = await openShared(host.config, options);
    await first.close();
    await expect(worker.get('a')).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
    await host.open();
    await eventually('the worker reads again', async () => (await worker.get('a')) === 1);
    await worker.close();
  });
});

describe('without a port', () => {
  test('one host keeps its data and its locks across a restart', async () => {
    const path = join(host.dataDir, 'rumeur.json');
    const buckets = { locks: { policy: 'leader', voters: 1 } };
    writeFileSync(path, JSON.stringify({ buckets, log: { level: 'silent' } }));
    for (const expected of [1, 2]) {
      await using db = await openShared(path);
      await db.whenReady();
      const { value } = await db.locks.request('job', () => db.bucket('locks').incr('runs'));
      expect(value).toBe(expected);
    }
  });

  test.each([{ peers: ['web2:3005'] }, { host: '0.0.0.0' }])('%j is refused', async (fields) => {
    const opening = openShared({ ...fields, dataDir: host.dataDir });
    await expect(opening).rejects.toMatchObject(errorWith('CONFIG_INVALID', 'port'));
  });
});

test('whenReady waits for the data of the other hosts, also across a takeover', async () => {
  const [port = 0] = await findFreePorts(1);
  const seed = await fixture.open('seed', { port });
  await seed.set('city', 'Lyon');
  await seed.close();
  host.configure({ peers: [port] });
  const owner = await host.startWorker();
  const db = await host.open({ failFast: true });
  await expect(db.whenReady({ timeoutMs: 1000 })).rejects.toMatchObject(
    errorWith('TIMEOUT', 'still catching up'),
  );
  await expect(db.whenReady({ signal: AbortSignal.timeout(10) })).rejects.toMatchObject({
    name: 'TimeoutError',
  });
  await expect(db.whenReady({ timeout: 1 } as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  const city = db.whenReady().then(() => db.get('city'));
  await stopWorker(owner, 'SIGKILL');
  await fixture.open('seed', { port });
  expect(await city).toBe('Lyon');
  await db.close();
  await expect(db.whenReady()).rejects.toMatchObject({ code: 'CLOSED' });
});

test('after the crash of an owner, the first read sees what another host has written meanwhile', async () => {
  const [port = 0] = await findFreePorts(1);
  const other = await fixture.open('other', { port });
  host.configure({ peers: [port] });
  const owner = await host.startWorker();
  const db = await host.open();
  await db.whenReady();
  owner.kill('SIGSTOP');
  await other.set('cart', 1);
  // A catch-up fetches the newest writes first, so these delay the cart.
  await Promise.all(Array.from({ length: 200 }, (_, i) => other.set(`page:${i}`, 'x'.repeat(5000))));
  await stopWorker(owner, 'SIGKILL');
  expect(await db.get('cart')).toBe(1);
});

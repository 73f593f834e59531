/** Real processes and threads share a peer, and the lock of its directory. */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import type { RumeurError } from '../../../src/index.ts';
import { parseConfig } from '../../../src/config/config.ts';
import { registerInstance } from '../../../src/node/register-instance.ts';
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

describe('an owner', () => {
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

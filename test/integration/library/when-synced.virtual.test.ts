/** "Ready" and "in sync" have one meaning each, in the library, the command line and HTTP. */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import fs from 'node:fs';
import { join } from 'node:path';
import { type ConfigInput, openShared } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const fixture = new PeerFixture({ gossip: { discovery: false } });
afterEach(async () => {
  await fixture.close();
  jest.restoreAllMocks();
});

async function openHandle(config: Partial<ConfigInput>) {
  const dataDir = join(fixture.folder, 'shared');
  const defaults = { port: 0, dataDir, log: { level: 'silent' }, gossip: { discovery: false } } as const;
  return fixture.track(await openShared({ ...defaults, ...config }));
}

describe.each([
  ['Peer', (config: Partial<ConfigInput>) => fixture.open('near', config)],
  ['openShared', openHandle],
])('%s', (_name, open) => {
  async function openPair() {
    const far = await fixture.open('far');
    const proxy = fixture.track(await Proxy.to(far.port));
    const near = await open({ peers: [proxy.port] });
    await near.whenReady();
    return { near, proxy, far };
  }

  test('a lone peer is ready and in sync', async () => {
    const db = await open({});
    await expect(db.whenReady({ timeoutMs: 1 })).resolves.toBeUndefined();
    await expect(db.whenSynced({ timeoutMs: 1 })).resolves.toBeUndefined();
  });

  test('whenSynced waits for the earlier writes of both sides', async () => {
    const { near, proxy, far } = await openPair();
    proxy.delayMs = 200;
    await Promise.all([near.set('near', 1), far.set('far', 1)]);
    await near.whenSynced();
    expect(await far.get('near')).toBe(1);
    expect(await near.get('far')).toBe(1);
  });

  test('whenSynced at the start waits until the seed runs', async () => {
    const [port = 0] = await findFreePorts(1);
    const db = await open({ peers: [port] });
    const synced = db.whenSynced();
    await fixture.open('far', { port });
    await expect(synced).resolves.toBeUndefined();
  });

  test('a ready peer that reaches none of its peers is not in sync', async () => {
    const { near, far } = await openPair();
    await far.close();
    await near.whenReady({ timeoutMs: 1000 });
    await expect(near.whenSynced({ timeoutMs: 500 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining('waiting for far'),
      details: { waitingFor: ['far'] },
    });
  });

  test('close ends a whenSynced that waits for a silent peer', async () => {
    const { near, proxy } = await openPair();
    proxy.hold('both');
    const waiting = expect(near.whenSynced()).rejects.toMatchObject({ code: 'CLOSED' });
    await near.close();
    await waiting;
  });

  test.each(['whenReady', 'whenSynced'] as const)('%s rejects with its cause', async (method) => {
    const peers = await findFreePorts(1);
    const address = expect.stringContaining(`:${String(peers)}`);
    const db = await open({ peers });
    await expect(db[method]({ timeoutMs: 100 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: address,
      details: { waitingFor: [address] },
    });
    for (const options of [{ timeoutMs: 0 }, { timeout: 1 }, { bucket: 'default' }, { signal: 1 }, 5]) {
      await expect(db[method](options as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
    const aborted = db[method]({ signal: AbortSignal.timeout(30) });
    await expect(aborted).rejects.toMatchObject({ name: 'TimeoutError' });
    await Promise.all([expect(db[method]()).rejects.toMatchObject({ code: 'CLOSED' }), db.close()]);
  });
});

test("a joining peer has the cluster's data when whenReady resolves", async () => {
  const first = await fixture.openWith();
  for (let offset = 0; offset < 5000; offset += 1000) {
    const rows = Array.from({ length: 1000 }, (_, i) => [`k${offset + i}`, 'x'.repeat(100)] as const);
    await first.setMany(rows);
  }
  const second = await fixture.openWith({ peers: [first.url] });
  await Promise.all([second.whenReady(), second.whenReady()]);
  expect((await second.buckets())['default']?.keys).toBe(5000);
});

test('with two of three new peers, every interface gives the same reason, and none says "in sync"', async () => {
  const peers = await findFreePorts(3);
  const [one = 0, two = 0, absent = 0] = peers;
  const peer = await fixture.open('one', { port: one, peers });
  await fixture.open('two', { port: two, peers });
  const probe = async (): Promise<string> => (await fetch(`${peer.url}/readyz?verbose`)).text();
  await eventually('the two peers have compared', async () => (await probe()).includes('only new peers'));
  const run = (...args: string[]) => cli(['--url', peer.url, ...args]);

  const status = await peer.status();
  expect(status).toMatchObject({ inSync: false, buckets: { default: { inSync: false } } });
  expect(await (await fetch(`${peer.url}/status?bucket=default`)).json()).toMatchObject({ inSync: false });
  const reason = status.notReady?.reason ?? 'missing';
  expect(reason).toContain(`:${absent}`);
  expect(await probe()).toContain(reason);
  for (const options of [{}, { timeoutMs: 100 }]) {
    expect(await peer.checkSync(options)).toMatchObject({ inSync: false, notReady: reason });
  }
  for (const args of [['status'], ['status', '--cluster'], ['doctor']]) {
    const { stdout } = await run(...args);
    expect(stdout.replaceAll(/\s+/g, ' ')).toContain(reason);
    expect(stdout).not.toContain('in sync');
  }
  for (const flag of ['--ready', '--synced']) {
    const result = await run('wait', flag, '--timeout', '2000');
    expect(result).toMatchObject({ code: 5, stderr: expect.stringContaining(reason) });
  }

  await fixture.open('three', { port: absent, peers });
  expect(await run('wait', '--ready')).toMatchObject({ code: 0, stdout: 'ready\n' });
  expect(await run('wait', '--synced')).toMatchObject({ code: 0, stdout: 'in sync\n' });
  expect((await run('wait', '--ready', '--synced')).stderr).toContain('either --ready or --synced');
});

test('a peer that is not ready after 10 s logs the reason and the addresses', async () => {
  const warnings: unknown[] = [];
  const { writeSync } = fs;
  jest.spyOn(fs, 'writeSync').mockImplementation((fd: number, text: string, ...rest: []) => {
    if (fd !== process.stderr.fd) return writeSync(fd, text, ...rest);
    if (text.includes('"not-ready"')) warnings.push(JSON.parse(text));
    return Buffer.byteLength(text);
  });
  const log = { level: 'warn', format: 'json' } as const;
  const peers = await findFreePorts(1);
  const peer = await fixture.open('one', { peers, log });
  await eventually('the peer warns', () => warnings.length > 0);
  const reason = (await peer.status()).notReady?.reason ?? 'missing';
  const waitingFor = [expect.stringContaining(`:${String(peers)}`)];
  expect(warnings).toMatchObject([{ msg: `not ready: ${reason}`, waitingFor }]);
});

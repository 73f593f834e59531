/** Three shops and a head office as processes, in a secure cluster. See docs/guides/placement.md. */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import type { ConfigInput, Status } from '../../../../src/index.ts';
import { DEPENDS_ON_LOAD } from '../../../tools/health-findings.ts';
import { runDoctor } from '../../doctor/helpers.ts';
import { Cluster, type TestPeer } from '../../../tools/test-peer.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { run, waitFor } from './run-cli.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const TIMEOUT_MS = 120_000;

const cluster = new Cluster();
const ports = new Map<string, number>();
/** The values that were written to the bucket of each shop. */
const secrets = new Map<TestPeer, string[]>();
/** The WebSocket messages that each peer has received, after TLS decryption and unmasking. */
const recordings = new Map<string | undefined, Buffer[]>();
let hq: TestPeer;
let lyon: TestPeer;
let nice: TestPeer;
let metz: TestPeer;

function recordMessages(): void {
  // Each process has its own `process.env`.
  jest.spyOn(WebSocket.prototype, 'emit').mockImplementation(function (
    this: WebSocket,
    event,
    ...args: unknown[]
  ): boolean {
    const [data] = args;
    if (event === 'message' && data instanceof Uint8Array) {
      recordings.get(process.env['RECORD_AS'])?.push(Buffer.from(data));
    }
    return EventEmitter.prototype.emit.call(this, event, ...args);
  });
}

const getRecording = ({ name }: TestPeer): Buffer => Buffer.concat(recordings.get(name) ?? []);

function configure(name: string, config: Partial<ConfigInput> = {}): TestPeer {
  const peer = cluster.configure(name, {
    port: ports.get(name) ?? 0,
    security: { mode: 'required' },
    ...config,
  });
  peer.env = { RECORD_AS: name };
  recordings.set(name, []);
  return peer;
}

async function writeOrder(at: TestPeer, shop: TestPeer, key: string): Promise<void> {
  const value = `secret-${randomUUID()}`;
  const earlier = secrets.get(shop) ?? [];
  secrets.set(shop, [...earlier, value]);
  await waitFor(`${at.name} writes`, () => run(at, 'set', key, value, '--bucket', `orders-${shop.name}`));
}

const waitForOrder = (at: TestPeer, shop: TestPeer, key: string): Promise<unknown> =>
  waitFor(`${at.name} has ${key}`, () => run(at, 'get', key, '--bucket', `orders-${shop.name}`));

const readStatus = async (peer: TestPeer): Promise<Status> =>
  JSON.parse(await run(peer, 'status', '--json')) as Status;

function readDataDir({ dataDir }: TestPeer): Buffer {
  const paths = readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).map((path) =>
    join(dataDir, path),
  );
  const files = paths.filter((path) => statSync(path).isFile());
  return Buffer.concat(files.map((path) => readFileSync(path)));
}

beforeAll(async () => {
  recordMessages();
  const free = await findFreePorts(4);
  for (const [i, name] of ['hq', 'lyon', 'nice', 'metz'].entries()) ports.set(name, free[i] ?? 0);
  hq = configure('hq', { labels: { role: 'hq' } });
  lyon = configure('lyon');
  nice = configure('nice');
  metz = configure('metz');
  await Promise.all([hq, lyon, nice, metz].map((peer) => peer.start()));
  await run(hq, 'bucket', 'create', 'catalogue');
  for (const shop of [lyon, nice, metz]) {
    const label = `shop=${shop.name}`;
    await run(hq, 'bucket', 'create', `orders-${shop.name}`, '--on', label, '--on', 'role=hq');
    await writeOrder(hq, shop, 'before-join');
    const invitation = await run(hq, 'invite', '--label', label);
    await run(shop, 'join', invitation.trim());
  }
}, TIMEOUT_MS);

afterAll(() => cluster.stop());

test(
  'each shop shares its orders with the head office, and the chain is healthy',
  async () => {
    await run(hq, 'set', 'tea', '3', '--bucket', 'catalogue');
    for (const shop of [lyon, nice, metz]) {
      await waitForOrder(shop, shop, 'before-join');
      await writeOrder(shop, shop, 'at-shop');
      await writeOrder(hq, shop, 'at-hq');
      await Promise.all([waitForOrder(hq, shop, 'at-shop'), waitForOrder(shop, shop, 'at-hq')]);
    }
    await waitFor('the catalogue arrives', () => run(metz, 'get', 'tea', '--bucket', 'catalogue'));
    await run(lyon, 'set', 'counted', '1', '--bucket', 'orders-lyon', '--acks', 'all');
    for (const peer of [hq, lyon]) {
      await waitFor(`${peer.name} is healthy`, async () => {
        expect((await readStatus(peer)).inSync).toBe(true);
        const diagnosis = await runDoctor([peer.config]);
        expect(
          diagnosis.codes.filter((code) => code !== 'DISK_LOW' && !DEPENDS_ON_LOAD.includes(code)),
        ).toEqual([]);
      });
    }
    expect(await readStatus(lyon)).toMatchObject({
      labels: { shop: 'lyon' },
      placement: { 'orders-lyon': { access: 'local' }, 'orders-nice': { access: 'forwarded' } },
    });
    expect(await run(hq, 'getPeers')).toMatch(/ nice .* shop=nice$/m);
    expect(await run(hq, 'verify', '--json')).not.toContain('"different"');
    expect(await run(hq, 'trace', 'at-hq', '--bucket', 'orders-lyon')).not.toContain('nice');
  },
  TIMEOUT_MS,
);

test(
  'a shop keeps selling while the head office is down',
  async () => {
    await hq.kill();
    await writeOrder(nice, nice, 'offline');
    await hq.start();
    await waitForOrder(hq, nice, 'offline');
  },
  TIMEOUT_MS,
);

test(
  "the values of a shop are in no other shop's data directory, and on none of its links",
  async () => {
    await Promise.all([hq, lyon, nice, metz].map((peer) => peer.kill('SIGTERM')));
    for (const shop of [lyon, nice, metz]) {
      for (const bytes of [readDataDir(shop), getRecording(shop)]) {
        const found = [...secrets.values()].flat().filter((value) => bytes.includes(value));
        // Finding the shop's own values proves that the search would find the others too.
        expect(found).toEqual(secrets.get(shop));
      }
    }
  },
  TIMEOUT_MS,
);

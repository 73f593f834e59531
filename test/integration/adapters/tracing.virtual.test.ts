import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { connect } from '../../../src/client/connect-node.ts';
import { type Database, openShared, type Peer, type TracedCall } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const CONFIG = {
  port: 0,
  log: { level: 'silent' },
  buckets: { carts: { policy: 'lww' }, bank: { policy: 'leader', voters: 1 } },
} as const;

const fixture = new PeerFixture();

const createConfig = (name: string) => ({ ...CONFIG, dataDir: join(fixture.folder, name) });

let peer: Peer;
let calls: TracedCall[];
const record = (call: unknown): void => void calls.push(call as TracedCall);
const listOperations = (): string[] => calls.map(({ operation }) => operation);

beforeAll(async () => {
  peer = await fixture.openWith(createConfig('remote'));
});
afterAll(() => fixture.close());
beforeEach(() => {
  calls = [];
  subscribe('tracing:rumeur:call:asyncEnd', record);
});
afterEach(() => void unsubscribe('tracing:rumeur:call:asyncEnd', record));

describe.each<[string, () => Promise<Database>]>([
  ['an embedded peer', () => fixture.openWith(createConfig('embedded'))],
  ['a shared peer', () => openShared(createConfig('shared'))],
  ['the client of one peer', () => connect(peer.url)],
  ['the cluster client', () => connect({ endpoints: [peer.url] })],
])('%s', (_, open) => {
  let db: Database;
  beforeAll(async () => {
    db = await open();
  });
  afterAll(() => db.close());

  test('publishes the method, its bucket and its peer', async () => {
    await db.set('a', { bucket: 'a value' });
    await db.has('a', { bucket: 'carts' });
    await db.session().bucket('carts').get('a');
    const { id, name } = await db.status();
    const served = expect.objectContaining({ id, name });
    expect(calls).toEqual([
      { operation: 'set', bucket: 'default', peer: served },
      { operation: 'has', bucket: 'carts', peer: served },
      { operation: 'get', bucket: 'carts', peer: served },
      { operation: 'status', peer: served },
    ]);
  });

  test('publishes a call once, even if it sends several requests', async () => {
    const bank = { bucket: 'bank' };
    await db.getOrSet(`missing ${crypto.randomUUID()}`, () => 1);
    await db.locks.request('job', bank, () => undefined);
    await db.atomic().set('a', 1, bank).commit();
    await db.transaction((tx) => tx.get('a', bank));
    expect(listOperations()).toEqual(['getOrSet', 'locks.request', 'atomic.commit', 'transaction']);
  });

  test('ends a scan that is exhausted, closed or refused', async () => {
    await db.keys().toArray();
    await db.entries().return();
    await expect(db.keys({ bucket: 'none' }).next()).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
    await eventually('all scans have ended', () => calls.length === 3);
    expect(calls[0]?.peer).toBeDefined();
    expect(calls.map(({ error }) => error?.code)).toEqual([undefined, undefined, 'BUCKET_UNKNOWN']);
  });

  test('gives keys, results and error messages only to the caller', async () => {
    const failure = new TypeError('hunter2');
    await db.set('hunter2', 'hunter2');
    expect(await db.get('hunter2')).toBe('hunter2');
    await expect(db.getOrSet('absent', () => Promise.reject(failure))).rejects.toBe(failure);
    expect(calls.at(-1)?.error?.code).toBe('TypeError');
    expect(inspect(calls, { depth: null, showHidden: true })).not.toContain('hunter2');
  });
});

test('a snapshot publishes its reads', async () => {
  const snapshot = await peer.snapshot();
  await snapshot.get('a');
  snapshot.close();
  expect(listOperations()).toEqual(['snapshot', 'get']);
});

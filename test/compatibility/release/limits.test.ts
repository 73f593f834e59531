/** A peer of the last release never receives what exceeds its limits. */
import { afterAll, expect, test } from '@jest/globals';
import type { Database } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli } from '../../tools/test-peer.ts';
import { CURRENT_BUILD } from '../build.ts';
import { buildLastRelease } from '../build-release.ts';
import { PATIENT, SampleCluster, waitForSync } from '../sample/sample-cluster.ts';

const RELEASE = buildLastRelease();
const cluster = new SampleCluster();
afterAll(() => cluster.stop());

const LONG_KEY = 'k'.repeat(2000);
const NAMES = Array.from({ length: 2000 }, (_, i) => `name:${i}`);
const PAIRS = NAMES.map((name) => [name, 1] as const);
const LARGE_VALUE = 'v'.repeat(2_000_000);

test('the higher limits wait for the last old peer, and a long key then keeps old peers out', async () => {
  const ports = (await findFreePorts(3)) as [number, number, number];
  const [port, oldPort, latePort] = ports;
  const buckets = { seats: { policy: 'leader', voters: [port, oldPort] } } as const;
  const peer = cluster.configureMember('new', { port, buckets });
  const old = cluster.configureMember('old', { port: oldPort, peers: [port], buckets });
  await cluster.startWith(CURRENT_BUILD, peer);
  await cluster.createCredentials(CURRENT_BUILD, peer);
  await cluster.startWith(RELEASE, old);
  const db = await cluster.connect(CURRENT_BUILD, [peer]);
  const [oldDb] = (await cluster.connectEach(RELEASE, [old])) as [Database];
  const seats = db.bucket('seats');
  await eventuallyPasses('a leader is elected', () => seats.set('key', 1), PATIENT);

  const newerCalls = [
    () => db.set(LONG_KEY, 1),
    () => db.setMany(PAIRS, { idempotencyKey: 'import' }),
    () => seats.set(LONG_KEY, 1),
    () => seats.set('key', LARGE_VALUE),
    () => seats.set('key', 1, { tags: NAMES.slice(0, 50) }),
    () => seats.setMany(PAIRS),
    () => seats.sadd('set', NAMES),
  ];
  for (const call of newerCalls) {
    await expect(call()).rejects.toMatchObject({ code: 'INVALID_STATE', details: { peer: { name: 'old' } } });
  }
  await db.set('page', LARGE_VALUE, { tags: NAMES.slice(0, 1000) });
  const readPage = async () => expect(await oldDb.get('page')).toHaveLength(LARGE_VALUE.length);
  await eventuallyPasses('protocol 18 carries large values and many tags', readPage, PATIENT);

  await old.kill('SIGTERM');
  await cluster.startWith(CURRENT_BUILD, old);
  await waitForSync([db, ...(await cluster.connectEach(CURRENT_BUILD, [old]))]);
  for (const call of newerCalls) await call();
  const oldClient = await cluster.connect(RELEASE, [peer]);
  expect(await oldClient.get(LONG_KEY)).toBe(1);
  expect(await oldClient.get('key', { bucket: 'seats' })).toBe(1);

  const late = cluster.configureMember('late', { port: latePort, peers: [port] });
  await cluster.startWith(RELEASE, late);
  const readRefusal = async () =>
    expect(await cluster.run(RELEASE, late, 'getPeers')).toContain("'new' stores data that needs Rumeur 0.2");
  await eventuallyPasses('the old peer learns the reason', readRefusal, PATIENT);

  await peer.kill('SIGKILL');
  const rollback = await cli([peer.config, 'start'], { build: RELEASE.cli });
  expect(rollback.stderr).toContain('the data directory has format 9');
}, 120_000);

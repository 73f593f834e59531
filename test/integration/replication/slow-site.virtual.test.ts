/** A site comes back online, and sends its backlog to the centre over a slow line. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { drawBytes } from '../../tools/seeds.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();
jest.setTimeout(180_000);

const CONFIG = { cluster: 'slow-site', gossip: { discovery: false } };
/** They take about a minute on the line. */
const RECEIPTS = 100;

const fixture = new PeerFixture(CONFIG);
let processes: Cluster;
let centre: TestPeer;
let db: Database;

beforeEach(async () => {
  processes = new Cluster();
  const [port = 0] = await findFreePorts(1);
  centre = await processes.start('centre', { ...CONFIG, port, advertise: 'http://127.0.0.1:1' });
  db = fixture.track(await connect(`http://127.0.0.1:${port}`));
  await db.set('price', 10);
  const line = fixture.track(await Proxy.to(port));
  line.delayMs = 50;
  const shop = await fixture.open('shop', { advertise: 'http://127.0.0.1:2', peers: [line.port] });
  await shop.whenReady();
  line.partition();
  for (let i = 0; i < RECEIPTS; i++) await shop.set(`receipt${i}`, drawBytes(10_000));
  line.bytesPerSecond = 16_000;
  line.heal();
  await eventually('the shop is back', async () => (await db.status()).buckets['default']?.deciders);
  await sleep(5_000);
});
afterEach(async () => {
  await processes.stop();
  await fixture.close();
});

test('after a stall, the centre answers reads without waiting for the whole backlog', async () => {
  process.kill(centre.pid as number, 'SIGSTOP');
  await sleep(700);
  process.kill(centre.pid as number, 'SIGCONT');
  for (let i = 0; i < 5; i++) expect(await db.get('price')).toBe(10);
  expect((await db.keys().toArray()).length).toBeLessThan(RECEIPTS);
});

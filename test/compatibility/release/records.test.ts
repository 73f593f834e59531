/** A peer of the last release joins a cluster that has buckets of records, and is then upgraded. */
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

const expectCode = (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });

test('an old peer sees no record, stops their writes, and gets them all after its upgrade, which is final', async () => {
  const [port, oldPort] = (await findFreePorts(2)) as [number, number];
  const peer = cluster.configureMember('new', { port, buckets: { plain: { policy: 'record' } } });
  await cluster.startWith(CURRENT_BUILD, peer);
  await cluster.createCredentials(CURRENT_BUILD, peer);
  const oldClient = await cluster.connect(RELEASE, [peer]);
  const db = await cluster.connect(CURRENT_BUILD, [peer]);
  await db.createBucket('created', { policy: 'record' });
  await oldClient.set('latte', { price: 500 }, { bucket: 'created' });
  await db.patch('latte', { name: 'Latte' }, { bucket: 'created' });
  const latte = { price: 500, name: 'Latte' };
  expect(await oldClient.get('latte', { bucket: 'created' })).toEqual(latte);

  const old = cluster.configureMember('old', { port: oldPort, peers: [port] });
  await cluster.startWith(RELEASE, old);
  const [oldDb] = (await cluster.connectEach(RELEASE, [old])) as [Database];
  for (const bucket of ['plain', 'created']) {
    await expectCode(oldDb.get('latte', { bucket }), 'BUCKET_UNKNOWN');
    await expectCode(db.set('latte', {}, { bucket }), 'INVALID_STATE');
  }
  await expectCode(db.createBucket('more', { policy: 'record' }), 'INVALID_STATE');
  const [newAtOld] = (await cluster.connectEach(CURRENT_BUILD, [old])) as [Database];
  const refusal = { code: 'INVALID_STATE', message: expect.stringContaining('runs Rumeur 0.1.0') };
  for (const bounds of [{ min: 0 }, { max: 9, clamp: true }]) {
    await expect(newAtOld.incr('points', -1, bounds)).rejects.toMatchObject(refusal);
  }
  await db.set('key', 1);
  await eventuallyPasses(
    'other buckets replicate',
    async () => expect(await oldDb.get('key')).toBe(1),
    PATIENT,
  );
  expect(await cluster.run(RELEASE, old, 'status', '--cluster')).not.toContain('unreachable');

  await old.kill('SIGTERM');
  await cluster.startWith(CURRENT_BUILD, old);
  const [upgraded] = (await cluster.connectEach(CURRENT_BUILD, [old])) as [Database];
  await waitForSync([db, upgraded]);
  expect(await upgraded.get('latte', { bucket: 'created' })).toEqual(latte);
  await db.patch('latte', { price: 550 }, { bucket: 'created' });

  await old.kill('SIGKILL');
  const rollback = await cli([old.config, 'start'], { build: RELEASE.cli });
  expect(rollback.stderr).toContain('the data directory has format 9');
}, 120_000);

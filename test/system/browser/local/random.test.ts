/** The short form of `random.long.test.ts`. */
import { expect, test } from '@jest/globals';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { OfflineFixture } from './offline-fixture.ts';
import { DEVICE_FAULTS, RandomCheck } from './random-check.ts';
import { LEADER_BUCKET } from './secure-cluster.ts';
import { listSeeds } from '../../../tools/seeds.ts';

const track = closeAfterEach();

test.each(listSeeds(1))(
  'random writes survive faults of the devices and a partition (RUMEUR_SEED=%i)',
  async (seed) => {
    const fixture = track(new OfflineFixture());
    await fixture.open();
    const check = new RandomCheck(fixture, {
      seed,
      bucket: LEADER_BUCKET,
      durationMs: 7000,
      deviceFaults: DEVICE_FAULTS,
      peerFaults: ['partition'],
      maxWaitMs: 2000,
    });
    const { violations, appliedCount } = await check.run();
    expect(violations).toEqual([]);
    expect(appliedCount).toBeGreaterThan(0);
  },
  240_000,
);

import { Violation } from '../violation.ts';
import type { PlacementCluster } from './cluster.ts';
import { SLOW_LINK_MS, ZONE_DISTANCE_MS, ZonedCluster, type ZoneTraffic } from './zone-traffic.ts';

const WRITES = 16;

/**
 * Checks the rules of zones in a small cluster of its own. Other runs cannot check them, because anti-entropy
 * hides a broadcast that takes a poor route.
 */
export function checkZoneTraffic(run: PlacementCluster): void {
  const cluster = new ZonedCluster(run.world.seed, {
    zones: 2,
    peersPerZone: 3,
    deltaChunkBytes: 40,
  });
  const check = (phase: string, { copies, delayMs }: ZoneTraffic, maxDelayMs: number): void => {
    if (copies > 1.25) throw new Violation('zone copies', `${phase}, a write crosses ${copies} times`);
    if (delayMs > maxDelayMs) throw new Violation('zone delay', `${phase}, a write takes ${delayMs} ms`);
  };
  const writers = cluster.world.running.filter(({ index }) => index % 2 === 0);
  check('without faults', cluster.measureWrites(WRITES, writers), 1.5 * ZONE_DISTANCE_MS);
  const slow = cluster.findBusiestGateway();
  cluster.slowDown(slow);
  check('with a slow gateway', cluster.measureWrites(WRITES, writers), SLOW_LINK_MS / 2);
  cluster.findBusiestGateway().crash();
  cluster.world.run(cluster.world.now + 2 * ZONE_DISTANCE_MS);
  check('after a gateway has crashed', cluster.measureWrites(WRITES, writers), SLOW_LINK_MS / 2);
  // The new peer starts with a slow delta from its seed, and must switch to its own zone.
  const share = cluster.measureCatchUp([slow]);
  run.trace(undefined, `a new peer has fetched ${share} of the data from another zone`);
  if (share > 0.9) {
    throw new Violation('zone catch-up', `a new peer fetches ${share} of the data from another zone`);
  }
  run.count('zone traffic checks');
}

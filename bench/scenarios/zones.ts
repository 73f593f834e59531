import process from 'node:process';
import { Command } from 'commander';
import {
  ZONE_DISTANCE_MS,
  ZonedCluster,
  type ZoneTraffic,
} from '../../test/simulation/placement/zone-traffic.js';
import { parsePositive } from '../../test/tools/parse-positive.js';
import { formatAlignedTable } from '../report/result-table.js';

const { zones, peers, writes, seed } = new Command('npm run bench -- zones')
  .description(`Counts the traffic between simulated zones that are ${ZONE_DISTANCE_MS} ms apart.`)
  .option('--zones <n>', 'zones', parsePositive, 3)
  .option('--peers <n>', 'peers in each zone', parsePositive, 10)
  .option('--writes <n>', 'writes of 100 bytes in each phase, at 50 per second', parsePositive, 200)
  .option('--seed <n>', 'random seed', parsePositive, 1)
  .parse()
  .opts<{ zones: number; peers: number; writes: number; seed: number }>();

const rows: string[][] = [];
for (const hasLabels of [false, true]) {
  const cluster = new ZonedCluster(seed, { zones, peersPerZone: peers, hasLabels });
  const label = hasLabels ? 'zone labels' : 'no labels';
  const report = (phase: string, { copies, bytes, delayMs }: ZoneTraffic): void => {
    rows.push([`${label}, ${phase}`, copies.toFixed(2), bytes.toFixed(0), delayMs.toFixed(0)]);
    process.stderr.write(`measured: ${label}, ${phase}\n`);
  };
  report('no faults', cluster.measureWrites(writes));
  if (!hasLabels) continue;
  rows.push([`${label}, a new peer catches up`, cluster.measureCatchUp().toFixed(2), '', '']);
  cluster.measureWrites(20);
  cluster.findBusiestGateway().crash({ silent: true });
  report('just after a gateway fails silently', cluster.measureWrites(writes));
  const slow = cluster.findBusiestGateway();
  cluster.slowDown(slow);
  const others = cluster.world.running.filter((peer) => peer !== slow);
  report('5 s after a gateway becomes slow', cluster.measureWrites(writes, others));
}
const header = ['', 'cross-zone copies per write', 'cross-zone bytes per write', 'median ms to all peers'];
process.stdout.write(`${formatAlignedTable(header, rows)}\n`);

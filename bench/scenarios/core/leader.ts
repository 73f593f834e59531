import { toMetrics } from '../../harness/warm-up.ts';
import { startEtcd } from '../leader/etcd.ts';
import { CLIENT_COUNTS, fill, measure } from '../leader/load.ts';
import { startRumeur } from '../leader/rumeur.ts';
import { locateServer } from '../../systems/servers/rivals.ts';
import { findCheckout } from '../../systems/rumeur-peer.ts';
import { runInterleaved } from './scenario.ts';

/** Compares the writes and the linearizable reads of a leader bucket with those of etcd. */
export const leader = runInterleaved('leader', async (options, { durationMs }) => {
  const { variant, dataDir, profileDir } = options;
  const system =
    variant === 'etcd'
      ? await startEtcd(locateServer('etcd'), dataDir)
      : await startRumeur(dataDir, profileDir, findCheckout(options));
  try {
    await fill(system, durationMs);
    const rates: Record<string, number> = {};
    for (const workload of ['writes', 'reads'] as const) {
      for (const clients of CLIENT_COUNTS[workload]) {
        const measured = await measure(system, workload, clients, durationMs);
        Object.assign(rates, toMetrics(`${workload}${clients}`, measured));
      }
    }
    return rates;
  } finally {
    await system.stop();
  }
});

import { getErrorMessage, getViolationKind } from '../violation.ts';
import { audit } from './audit.ts';
import { TransactionClients } from './clients.ts';
import { TransactionCluster } from './cluster.ts';
import { TransactionFaults } from './faults.ts';
import { type AuditedState, TransactionHistory } from './history.ts';
import { StepRouter } from './router.ts';
import { TransactionWorkload } from './workload.ts';

/** Consecutive seeds share a cluster, because its bootstrap costs more than a seed. */
const SEEDS_PER_CLUSTER = 20;

export type TransactionRunResult = { readonly seed: number } & (
  { readonly tally: ReadonlyMap<string, number> } | { readonly kind: string; readonly message: string }
);

/**
 * Runs a range of seeds, which start at 1. It first repeats the earlier seeds of the first cluster, so a seed
 * always produces the same run. After a failure, it skips the remaining seeds of that cluster.
 */
export function* runTransactionSeeds(
  from: number,
  count: number,
  trace?: (line: string) => void,
): Generator<TransactionRunResult, void> {
  const end = from + count;
  const earlierSeeds = (from - 1) % SEEDS_PER_CLUSTER;
  for (let first = from - earlierSeeds; first < end; first += SEEDS_PER_CLUSTER) {
    const cluster = new TransactionCluster(first);
    const { world } = cluster;
    let seed = first;
    try {
      let state = audit(cluster, new TransactionHistory(world, { values: {}, indexes: new Map() }));
      for (; seed < Math.min(end, first + SEEDS_PER_CLUSTER); seed++) {
        if (trace && seed >= from) cluster.trace = (line) => trace(`${world.now.toFixed(1)} ${line}`);
        state = runSeed(cluster, seed, state);
        if (seed >= from) yield { seed, tally: cluster.tally };
      }
    } catch (thrown) {
      const message = `at ${Math.round(world.now)} ms: ${getErrorMessage(thrown).slice(0, 4000)}`;
      yield { seed, kind: getViolationKind(thrown), message };
    }
  }
}

function runSeed(cluster: TransactionCluster, seed: number, start: AuditedState): AuditedState {
  const { world } = cluster;
  const { now, steps } = world;
  const random = world.stream(`seed ${seed}`);
  const history = new TransactionHistory(world, start);
  const faults = new TransactionFaults(cluster, random);
  const clients = new TransactionClients(cluster, new StepRouter(cluster, faults, random), history, random);
  cluster.tally = new Map();
  new TransactionWorkload(cluster, clients, random).start();
  const state = audit(cluster, history);
  history.check();
  faults.restartDeadPeer();
  cluster.tally.set('virtual ms', Math.round(world.now - now));
  cluster.tally.set('replica inputs', world.steps - steps);
  return state;
}

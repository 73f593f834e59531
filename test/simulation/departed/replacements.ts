import assert from 'node:assert/strict';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { ChurningCluster } from './churning-cluster.ts';

const PHASES = 10;
/** By then, the member table holds all its lasting bans. */
const WARM_UP_REPLACEMENTS = 1_000;
const MAX_GROWTH = 1.15;
/** The other replaced peers just disappear. */
const REPLACEMENTS_PER_BAN = 3;

/** The means of one phase, for each replacement, at the peer that is never replaced. */
type PhaseCost = Record<'records' | 'addresses' | 'bytesSent' | 'clusterSteps', number>;

function replace(cluster: ChurningCluster, old: SimPeer): SimPeer {
  const { hub } = cluster;
  old.leave();
  if (old.index % REPLACEMENTS_PER_BAN === 0) cluster.ban(old);
  hub.set('latest', old.url);
  const next = cluster.join();
  const isMember = (): boolean => hub.replica.members.get(next.replica.peerId) !== undefined;
  const hasData = (): boolean => next.bucket.stateHash.toText() === hub.bucket.stateHash.toText();
  cluster.expectSoon('the new peer is a member and has the data', () => isMember() && hasData());
  assert(!next.hasLogged('member-refused'), 'expected that the member table has room');
  // The world keeps every peer, and 10,000 replicas would not fit in memory.
  old.wipe();
  Object.assign(old, { replica: undefined, store: undefined, logEvents: [] });
  hub.logEvents.length = 0;
  return next;
}

/**
 * Replaces a permanent peer again and again, each time under a new name and address.
 * @throws AssertionError if a replacement fails, or if its cost grows after the warm-up
 */
export function runReplacements(seed: number, count: number, print: (line: string) => void): void {
  const cluster = new ChurningCluster(seed, { evictAfterMs: 6_000, durableWatermarkIntervalMs: 2_000 });
  const { hub, world } = cluster;
  const perPhase = Math.ceil(count / PHASES);
  let current = cluster.join();
  let baseline: PhaseCost | undefined;
  for (let done = 0; done < count; done += perPhase) {
    const cost: PhaseCost = { records: 0, addresses: 0, bytesSent: 0, clusterSteps: 0 };
    const before = { bytesSent: hub.bytesSent, steps: world.steps };
    for (let i = 0; i < perPhase; i++) {
      current = replace(cluster, current);
      cost.records += hub.replica.members.size / perPhase;
      cost.addresses += hub.replica.core.addresses.size / perPhase;
    }
    cost.bytesSent = (hub.bytesSent - before.bytesSent) / perPhase;
    cost.clusterSteps = (world.steps - before.steps) / perPhase;
    const names = Object.keys(cost) as (keyof PhaseCost)[];
    const means = names.map((name) => `${name} ${Math.round(cost[name])}`);
    print(`${done + perPhase} replacements: ${means.join(', ')}`);
    if (done < WARM_UP_REPLACEMENTS) continue;
    baseline ??= cost;
    for (const name of names) assert(cost[name] <= MAX_GROWTH * baseline[name], `${name} has grown`);
  }
}

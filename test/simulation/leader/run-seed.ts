import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import { getViolationKind, getErrorMessage, Violation } from '../violation.ts';
import { SimClients } from './clients.ts';
import { LeaderFaults, FAULTS_MS } from './faults.ts';
import { CommitHistory } from './history.ts';
import { getRaftGroup, ELECTION_MS, LeaderCluster } from './cluster.ts';
import { SCENARIOS } from './scenarios.ts';
import { VOTER_SCENARIOS } from './voter-scenarios.ts';

/** One in this many seeds runs a scripted scenario. The others inject random faults. */
const SCENARIO_EVERY = 7;
const ALL_SCENARIOS = [...SCENARIOS, ...VOTER_SCENARIOS];
/** One seed for each of the voter scenarios. */
export const VOTER_SCENARIO_SEEDS = VOTER_SCENARIOS.map((_, i) => (SCENARIOS.length + i) * SCENARIO_EVERY);
const VOTERS = [1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7];

/** Counts of what happened in a run, which show whether the checks were exercised. */
type LeaderRunStats = Record<
  | 'steps'
  | 'virtualMs'
  | 'terms'
  | 'writes'
  | 'acknowledged'
  | 'reads'
  | 'locks'
  | 'watermarks'
  | 'lostStores',
  number
>;

export type LeaderRunResult =
  | { readonly tally: LeaderRunStats }
  | { readonly seed: number; readonly kind: string; readonly message: string };

/** Runs one seed: bootstraps a cluster, uses it under faults, heals it, and checks that it makes progress. */
export function runLeaderSeed(seed: number): LeaderRunResult {
  const lost = seed % 4 === 0 ? { push: 0.2 } : {};
  const cluster = new LeaderCluster(seed, { lost });
  try {
    return { tally: runCluster(cluster) };
  } catch (thrown) {
    return {
      seed,
      kind: getViolationKind(thrown),
      message: `at ${Math.round(cluster.world.now)} ms: ${getErrorMessage(thrown).slice(0, 2000)}`,
    };
  }
}

function findScenario(seed: number) {
  if (seed % SCENARIO_EVERY !== 0) return undefined;
  return ALL_SCENARIOS[(seed / SCENARIO_EVERY) % ALL_SCENARIOS.length];
}

function runCluster(cluster: LeaderCluster): LeaderRunStats {
  const { world } = cluster;
  const { random } = world;
  const history = new CommitHistory(cluster);

  const clients = new SimClients(cluster, history);
  const scenario = findScenario(world.seed);
  let hasLostStore = false;
  if (scenario) scenario(cluster, clients);
  else hasLostStore = runRandomFaults(cluster, history, clients);
  world.heal();
  requireWithin(cluster, 'no progress after healing', 10_000, () => acceptsWrite(cluster));
  requireWithin(cluster, 'not converged', 60_000, () => world.isConverged);
  for (const peer of world.peers) history.read(peer);
  if (!hasLostStore) {
    // Each of these checks runs for one seed in twelve.
    const noCheck = new Array<undefined>(10);
    const extraCheck = random.pick([checkHealthyLeaderStays, checkIsolatedLeaderReplaced, ...noCheck]);
    extraCheck?.(cluster);
  }
  clients.checkAll();
  const { acknowledged, reads, locks } = clients;
  const watermarks = world.peers.filter(({ bucket }) => bucket.gcWatermark.size > 0).length;
  const done = { terms: history.terms, writes: history.writes.length, acknowledged, reads, locks };
  return {
    steps: world.steps,
    virtualMs: Math.round(world.now),
    ...done,
    watermarks,
    lostStores: hasLostStore ? 1 : 0,
  };
}

/** Runs clients under random faults. Returns whether a store was lost. */
function runRandomFaults(cluster: LeaderCluster, history: CommitHistory, clients: SimClients): boolean {
  const { world } = cluster;
  const { random } = world;
  const voters = populate(cluster);
  const faults = new LeaderFaults(cluster, history, clients, voters);
  for (let at = random.integer(0, 400); at < FAULTS_MS; at += random.integer(20, 400)) {
    world.at(at, () => faults.injectFault());
  }
  for (let at = 100; at < FAULTS_MS; at += random.integer(0, 120)) world.at(at, () => clients.act());
  world.run(FAULTS_MS + 20);
  return faults.hasLostStore;
}

/** Adds the peers, starting with the voters. Returns the number of voters. */
function populate(cluster: LeaderCluster): number {
  const { random } = cluster.world;
  const count = random.pick(VOTERS) ?? 3;
  const voters = Array.from({ length: count }, (_, i) => i);
  const mayOmitVoters = count === 3 || count === 5;
  const areConfigured = !mayOmitVoters || random.float() < 0.5;
  const flushMs = [1, random.pick([5, 5, 60]) ?? 5] as const;
  // With these settings, tombstones are garbage-collected within one run, even while a peer is down.
  let watermarks = {};
  if (random.float() < 0.15) {
    watermarks = { durableWatermarkIntervalMs: 100, evictAfterMs: random.pick([500, 1e9]) ?? 500 };
  }
  const settings = { ...watermarks, maxClockDriftMs: 10_000, antiEntropyMs: [500, 2_000] as const };
  let peerCount = count;
  if (count <= 4) peerCount += random.pick([0, 0, 1, 1, 2]) ?? 0;
  const configuredVoters = areConfigured ? voters : undefined;
  for (let i = 0; i < peerCount; i++) {
    const forward = random.float() < 0.7;
    cluster.add(configuredVoters, { peers: voters.map(buildPeerUrl), flushMs, settings, forward });
  }
  return count;
}

function acceptsWrite(cluster: LeaderCluster): boolean {
  const [leader] = cluster.leaders;
  if (!leader) return false;
  const result = cluster.execute(leader, {
    do: 'write',
    ops: [{ key: 'probe', value: '1' }],
    leaderOnlyAck: false,
  });
  return result !== undefined && !(result instanceof Error);
}

function requireWithin(
  cluster: LeaderCluster,
  violation: string,
  withinMs: number,
  holds: () => boolean,
): void {
  if (cluster.within(withinMs, holds)) return;
  const states = cluster.world.peers.map((peer) => {
    const { role, term, voters, uncommitted, warning = '' } = getRaftGroup(peer).leadership;
    return `${peer.url} ${role} of term ${term}, ${peer.bucket.vector.toText()} +${uncommitted}, ${voters.length} voters ${warning}`;
  });
  throw new Violation(violation, states.join('\n'));
}

/**
 * Waits for a stable cluster, and returns the leader and the other voters. Returns `[]` if the disks are
 * slow, or if the cluster cannot tolerate the failure of a voter.
 */
function waitUntilStable(cluster: LeaderCluster): SimPeer[] {
  const isQuick = cluster.world.peers.every(({ options }) => options.flushMs[1] < ELECTION_MS / 10);
  if (!isQuick) return [];
  // Wait for dead links to close. A dial that was started during a partition needs more time than this to
  // time out.
  cluster.within(2_000);
  requireWithin(cluster, 'voters not linked', 5_000, () =>
    cluster.world.peers.every((peer) => getRaftGroup(peer).leadership.voters.every(({ linked }) => linked)),
  );
  cluster.within(2 * ELECTION_MS);
  const [leader] = cluster.leaders;
  if (!leader) throw new Violation('healthy leader lost', 'there is no leader although there are no faults');
  const { voters } = getRaftGroup(leader).leadership;
  const others = cluster.world.peers.filter(
    (peer) => peer !== leader && voters.some(({ id }) => id === peer.replica.peerId),
  );
  return others.length < 2 ? [] : [leader, ...others];
}

/**
 * Partitions one voter from the leader. Checks that this voter does not depose the leader, either during or
 * after the partition.
 */
function checkHealthyLeaderStays(cluster: LeaderCluster): void {
  const [leader, other] = waitUntilStable(cluster);
  if (!leader || !other) return;
  const { term } = getRaftGroup(leader).leadership;
  cluster.world.network.partition(leader, other, 'hold');
  cluster.within(3 * ELECTION_MS);
  cluster.world.network.heal();
  cluster.within(2 * ELECTION_MS);
  requireWithin(
    cluster,
    'healthy leader lost',
    0,
    () => cluster.leaders[0] === leader && getRaftGroup(leader).leadership.term === term,
  );
}

function checkIsolatedLeaderReplaced(cluster: LeaderCluster): void {
  const [leader, ...others] = waitUntilStable(cluster);
  if (!leader) return;
  for (const other of others) cluster.world.network.partitionOneWay(other, leader, 'hold');
  requireWithin(cluster, 'isolated leader stays', 3 * ELECTION_MS, () => !cluster.leaders.includes(leader));
  requireWithin(cluster, 'isolated leader not replaced', 15 * ELECTION_MS, () => acceptsWrite(cluster));
}

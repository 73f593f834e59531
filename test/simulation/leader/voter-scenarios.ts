/* Scenarios for a numeric `voters` setting, and for the voter changes that a leader starts by itself. */
import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import { decodeMessage } from '../../../src/protocol/codec.ts';
import { Violation } from '../violation.ts';
import { getRaftGroup, type LeaderCluster } from './cluster.ts';
import type { LeaderScenario } from './scenarios.ts';

/** Longer than a replacement takes: a ping timeout, an anti-entropy round and an election. */
const SETTLE_MS = 8_000;

/** Adds a peer whose config expects `count` voters, and has the peers with the indexes `seeds` as seeds. */
function addPod(
  cluster: LeaderCluster,
  seeds: readonly number[],
  options: Partial<SimPeerOptions> = {},
  count = 3,
): SimPeer {
  const settings = {
    antiEntropyMs: [200, 500] as const,
    durableWatermarkIntervalMs: 100,
    ...options.settings,
  };
  return cluster.add(count, { peers: seeds.map(buildPeerUrl), ...options, settings });
}

function startPods(
  cluster: LeaderCluster,
  count = 3,
  options: Partial<SimPeerOptions> = {},
): [SimPeer, SimPeer, SimPeer] {
  const seeds = Array.from({ length: count }, (_, i) => i);
  const pods = seeds.map(() => addPod(cluster, seeds, options, count));
  const hasLeader = cluster.within(SETTLE_MS, () => cluster.leaders.length > 0);
  failIf(!hasLeader, 'no progress after bootstrap');
  cluster.within(500);
  const others = pods.filter((pod) => pod !== cluster.leaders[0]);
  return [cluster.leaders[0], ...others] as [SimPeer, SimPeer, SimPeer];
}

function failIf(isViolated: boolean, violation: string): void {
  if (isViolated) throw new Violation(violation, 'in a voter scenario');
}

/** Whether `observer` lists `peer` as a voter, committed or not. */
const isVoter = (observer: SimPeer, peer: SimPeer): boolean =>
  getRaftGroup(observer).context.log.voterSets.some((set) =>
    set.some((voter) => voter.peer === peer.replica.peerId),
  );

const hasConfig = (peer: SimPeer): boolean =>
  getRaftGroup(peer).context.log.hardState.bootstrapConfig !== null;

function restartEmpty(peer: SimPeer): void {
  peer.wipe();
  peer.start();
}

function waitUntilRepaired(cluster: LeaderCluster, count: number): void {
  const isRepaired = (peer: SimPeer): boolean => {
    const { voters, nextVoters } = getRaftGroup(peer).leadership;
    if (nextVoters) return false;
    const isFull = voters.length === count && voters.every(({ state }) => state === 'up');
    const members = cluster.world.peers.filter(({ options }) => !options.settings.temporary);
    return isFull && peer.replica.members.listActive().length === members.length;
  };
  const areAllRepaired = cluster.within(3 * SETTLE_MS, () => cluster.world.peers.every(isRepaired));
  failIf(!areAllRepaired, 'voter not replaced');
}

/** Five peers start at once, and crash or lose their links at random. */
const fivePodsStart: LeaderScenario = (cluster) => {
  const { world } = cluster;
  const pods = Array.from({ length: 5 }, () => addPod(cluster, [0, 1, 2, 3, 4]));
  for (let i = 0; i < 12; i++) {
    world.run(world.now + world.random.integer(0, 40));
    world.network.breakLink(world.random.integer(0, 100));
    const pod = world.random.pick(pods) as SimPeer;
    if (pod.running) pod.crash();
    else pod.start();
  }
};

/** A voter crashes just as its selection is bootstrapped, and then meets only two other peers. */
const voterMeetsOtherPeers: LeaderScenario = (cluster) => {
  const first = addPod(cluster, [0, 1, 2]);
  const second = addPod(cluster, [0, 1, 2]);
  // Without seeds, only its stored selection makes this voter wait for the others.
  const third = addPod(cluster, [], { flushMs: [100, 150] });
  cluster.world.run(SETTLE_MS, () => hasConfig(first));
  second.crash();
  third.crash();
  first.leave();
  third.start();
  for (let i = 0; i < 2; i++) addPod(cluster, [2, 3, 4]);
  cluster.within(2_000);
};

/** Three new peers reach each other before they reach the existing group. */
const newPodsMeetFirst: LeaderScenario = (cluster) => {
  const { network, random } = cluster.world;
  const old = startPods(cluster);
  // If only the first new peer knows an old one, the others have no reason to object to its poll.
  const otherSeeds = random.float() < 0.5 ? [0, 3, 4, 5] : [3, 4, 5];
  const seedLists = [[0, 3, 4, 5], otherSeeds, otherSeeds];
  const added = seedLists.map((seeds) => addPod(cluster, seeds, { discovery: false }));
  const holdAnswers = (): void => {
    for (const from of old) {
      for (const to of added) network.partitionOneWay(from, to, 'hold');
    }
  };
  const fault = random.pick(['pause', 'stop', 'hold', 'hold']);
  if (fault === 'pause') {
    for (const pod of old) pod.stop(300);
  } else if (fault === 'stop') {
    for (const pod of old) pod.leave();
  } else {
    cluster.world.after(random.integer(10, 30), holdAnswers);
  }
  cluster.within(500);
  // The final checks need a link from every peer to the voters.
  for (const pod of added) pod.request({ kind: 'addPeer', url: buildPeerUrl(0) });
};

/** The only voter is down while a new peer starts, which therefore has no neighbour to poll. */
const onlySeedIsDown: LeaderScenario = (cluster) => {
  const [voter] = startPods(cluster, 1);
  voter.leave();
  addPod(cluster, [voter.index], {}, 1);
  cluster.within(SETTLE_MS);
};

/** The peers at both ends of a cascade each list only themselves as voters. The first may crash. */
const disjointVoters: LeaderScenario = (cluster) => {
  const { world } = cluster;
  const addAfter = (seed: number, voters: readonly number[] | undefined): SimPeer =>
    cluster.add(voters, { peers: [buildPeerUrl(seed)], discovery: false });
  cluster.add(undefined, { discovery: false });
  addAfter(0, undefined);
  const first = addAfter(0, [2]);
  if (world.random.float() < 0.5) {
    // The config reaches the disk, but no other peer.
    world.run(SETTLE_MS, () => hasConfig(first));
    for (const other of world.peers) {
      if (other !== first) world.network.partition(first, other, 'hold');
    }
    cluster.within(100);
    first.crash();
  }
  world.run(world.now + world.random.integer(0, 40));
  const second = addAfter(1, [3]);
  cluster.within(3_000);
  // The final checks need a link from every peer to the voter.
  world.heal();
  for (const voter of [first, second]) {
    for (const { url } of world.peers.slice(0, voter.index)) voter.request({ kind: 'addPeer', url });
  }
};

/** A voter returns empty. At first it receives no deltas, so it cannot catch up. */
const voterReturnsEmpty: LeaderScenario = (cluster) => {
  const [leader, wiped] = startPods(cluster);
  wiped.injectedBugs = {
    replica: (replica) => {
      const handle = replica.handle.bind(replica);
      replica.handle = (input, now) => {
        if (input.kind !== 'received') return handle(input, now);
        const messages = input.messages.filter(({ bytes }) => decodeMessage(bytes).type !== 'chunk');
        return handle({ ...input, messages }, now);
      };
    },
  };
  restartEmpty(wiped);
  const wasAdded = cluster.within(SETTLE_MS / 2, () => isVoter(leader, wiped));
  failIf(wasAdded, 'voter added before it caught up');
  wiped.injectedBugs = {};
  wiped.leave();
  wiped.start();
  waitUntilRepaired(cluster, 3);
};

/** Two of five voters return empty, and the disks are slower than the heartbeats. */
const twoVotersReturnEmpty: LeaderScenario = (cluster) => {
  const [, one, two] = startPods(cluster, 5, { flushMs: [70, 90] });
  for (const pod of [one, two]) restartEmpty(pod);
  const hasOverlap = (): boolean =>
    cluster.leaders.some((pod) => getRaftGroup(pod).context.log.voterSets.length > 2);
  failIf(cluster.within(SETTLE_MS, hasOverlap), 'overlapping voter changes');
  waitUntilRepaired(cluster, 5);
};

/** Two of three voters return empty. They must neither found a group nor become voters. */
const majorityReturnsEmpty: LeaderScenario = (cluster) => {
  const [survivor, one, two] = startPods(cluster);
  for (const pod of [one, two]) {
    pod.leave();
    pod.backUp();
  }
  for (const pod of [one, two]) restartEmpty(pod);
  cluster.within(SETTLE_MS);
  const wasAdded = isVoter(survivor, one) || isVoter(survivor, two);
  failIf(wasAdded || cluster.leaders.length > 0, 'voter change without a majority');
  // Return the original disks, so that the run ends with a quorum.
  for (const pod of [one, two]) pod.restore(true);
};

/** A second process uses the name and address of a voter, which only the leader cannot reach. */
const twinOfLiveVoter: LeaderScenario = (cluster) => {
  const [leader, voter] = startPods(cluster);
  cluster.world.network.partition(leader, voter);
  const twin = addPod(cluster, [leader.index], { settings: { name: voter.url, url: voter.url } });
  const wasAdded = cluster.within(SETTLE_MS, () => isVoter(leader, twin));
  failIf(wasAdded, 'live voter replaced');
};

/** An operator removes a voter. Only a permanent peer that has not been a voter may fill the place. */
const placeIsVacated: LeaderScenario = (cluster) => {
  const [leader, kept, removed] = startPods(cluster);
  const sidecar = addPod(cluster, [0, 1, 2], { settings: { temporary: true } });
  cluster.execute(leader, { do: 'voters', peers: [leader.replica.peerId, kept.replica.peerId] });
  cluster.within(2_000);
  failIf(isVoter(leader, removed), 'removed voter added again');
  failIf(isVoter(leader, sidecar), 'temporary voter');
  // The leader loses its majority, and must not start the change before it steps down.
  kept.crash();
  const spare = addPod(cluster, [leader.index], { settings: { antiEntropyMs: [20, 40] } });
  const wasAdded = cluster.within(1_000, () => isVoter(leader, spare));
  failIf(wasAdded, 'voter change without a majority');
  kept.start();
  waitUntilRepaired(cluster, 3);
};

export const VOTER_SCENARIOS: readonly LeaderScenario[] = [
  fivePodsStart,
  voterMeetsOtherPeers,
  newPodsMeetFirst,
  voterReturnsEmpty,
  twoVotersReturnEmpty,
  majorityReturnsEmpty,
  twinOfLiveVoter,
  placeIsVacated,
  disjointVoters,
  onlySeedIsDown,
];

import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { SimClients } from './clients.ts';
import { getRaftGroup, ELECTION_MS, type LeaderCluster } from './cluster.ts';

/** A scripted sequence of events that random faults rarely produce. The seed determines only the timing. */
export type LeaderScenario = (cluster: LeaderCluster, clients: SimClients) => void;

/** Starts three voters. The first becomes the leader. */
function startThreeVoters(cluster: LeaderCluster): [SimPeer, SimPeer, SimPeer] {
  const add = (): SimPeer => cluster.add([0, 1, 2]);
  const peers: [SimPeer, SimPeer, SimPeer] = [add(), add(), add()];
  cluster.within(ELECTION_MS);
  return peers;
}

/** Drops all messages to and from the peer, without closing its links. */
function isolate({ world }: LeaderCluster, peer: SimPeer): void {
  for (const other of world.peers) {
    if (other !== peer) world.network.partition(peer, other, 'lose');
  }
}

/** Crashes the leader just after it acknowledges a write, before any follower learns of the commit. */
function acknowledgeAndCrash(cluster: LeaderCluster, leader: SimPeer): void {
  cluster.execute(leader, { do: 'write', ops: [{ key: 'a', value: '"last"' }], leaderOnlyAck: false });
  leader.crash();
}

const longUncommittedLog: LeaderScenario = (cluster, clients) => {
  const [first] = startThreeVoters(cluster);
  isolate(cluster, first);
  for (let i = 0; i < 20; i++) clients.act(first);
  cluster.within(3 * ELECTION_MS);
  for (const successor of cluster.leaders) acknowledgeAndCrash(cluster, successor);
  cluster.world.network.heal();
  cluster.within(3 * ELECTION_MS);
};

const staleLeaderReads: LeaderScenario = (cluster, clients) => {
  const [first] = startThreeVoters(cluster);
  isolate(cluster, first);
  for (let ms = 0; ms < 2 * ELECTION_MS; ms += 20) cluster.world.after(ms, () => clients.read(first));
  cluster.within(2 * ELECTION_MS);
};

const followerLosesStore: LeaderScenario = (cluster) => {
  const [first, follower, absent] = startThreeVoters(cluster);
  absent.crash();
  acknowledgeAndCrash(cluster, first);
  follower.crash();
  follower.disk.isUnreliable = true;
  for (const peer of [follower, absent]) peer.start();
  cluster.within(4 * ELECTION_MS);
};

const crashDuringBootstrap: LeaderScenario = (cluster) => {
  const bootstrapper = cluster.add([0], { flushMs: [1, 60] });
  const other = cluster.add([0]);
  cluster.world.run(1_000, () => getRaftGroup(other).context.log.hardState.bootstrapConfig !== null);
  bootstrapper.crash();
};

/** A partitioned leader tries twice to make itself the only voter. */
const isolatedLeaderChangesVoters: LeaderScenario = (cluster) => {
  const [first] = startThreeVoters(cluster);
  isolate(cluster, first);
  for (let i = 0; i < 2; i++) cluster.send(first, { do: 'voters', peers: [first.replica.peerId] });
  cluster.within(3 * ELECTION_MS);
};

/**
 * A newly elected leader sends only one message before it is isolated. That message goes to the voter that
 * lacks the last acknowledged write.
 */
const shortLivedLeader: LeaderScenario = (cluster) => {
  const [first, successor, absent] = startThreeVoters(cluster);
  absent.leave();
  cluster.send(first, { do: 'write', ops: [{ key: 'b', value: '"before"' }], leaderOnlyAck: false });
  acknowledgeAndCrash(cluster, first);
  absent.start();
  cluster.world.run(cluster.world.now + 5 * ELECTION_MS, () => getRaftGroup(successor).role === 'leader');
  isolate(cluster, successor);
  first.start();
  cluster.within(4 * ELECTION_MS);
};

export const SCENARIOS: readonly LeaderScenario[] = [
  longUncommittedLog,
  staleLeaderReads,
  followerLosesStore,
  crashDuringBootstrap,
  isolatedLeaderChangesVoters,
  shortLivedLeader,
];

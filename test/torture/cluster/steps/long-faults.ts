/** The faults that outlast every default timer. Each divides the peers into known groups, and checks each group. */
import { setTimeout as sleep } from 'node:timers/promises';
import { readRoles } from '../availability.ts';
import { type RunContext, ViolationFound, waitUntilStable } from '../checkpoint.ts';
import { LEADER_BUCKET, ONE_VOTER_BUCKET } from '../plan.ts';
import { checkBucket } from '../promises/buckets.ts';
import { checkCompleteness } from '../promises/completeness.ts';
import { checkConflicts } from '../promises/conflicts.ts';
import { checkHeldLock } from '../promises/locks.ts';
import { checkMetadata } from '../promises/metadata.ts';
import { checkOneServer, compareEachSide } from '../promises/one-server.ts';
import { checkRaces } from '../promises/races.ts';
import * as services from '../promises/services.ts';
import { checkSessions } from '../promises/sessions.ts';
import { checkStalledReads } from '../promises/stalls.ts';
import { checkTransactions } from '../promises/transactions.ts';
import type { FaultCheck, PlacedBucket, Site, Split } from '../promises/split.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { UNMODELLED_PREFIX } from '../work/workload.ts';
import { operate, type OperatorAction } from './operator.ts';
import type { EndFault } from './slow-faults.ts';

/** Longer than the timeout of a link, and than an election and the TTL of a lock together. */
const LONG_FAULT_MS = 20_000;
/** With the default timers, a peer suspects a silent neighbour after about 7 seconds. */
const FAILOVER_MS = 10_000;
/** The reads that a frozen peer finds at its return are at most this old, so they do not time out. */
const QUEUED_READS_MS = 700;

type Groups = readonly (readonly OperatedPeer[])[];

async function findLeader(deployment: Deployment): Promise<{ leader: OperatedPeer; others: OperatedPeer[] }> {
  const { peers, recorder } = deployment;
  const roles = await readRoles(peers, LEADER_BUCKET.name);
  const leader = peers.find(({ name }) => name === roles.leader);
  if (leader) return { leader, others: peers.filter((peer) => peer !== leader) };
  if (recorder.failUnlessSlow('failure in a healthy cluster: it has no leader')) throw new ViolationFound();
  await waitUntilStable(deployment);
  return findLeader(deployment);
}

/** @param groups a peer in none of them will not run */
async function openSplit(deployment: Deployment, groups: Groups): Promise<Split> {
  const { peers, clients, recorder } = deployment;
  const names = groups.map((group) => group.map(({ name }) => name));
  recorder.log(`# the groups are ${JSON.stringify(names)}`);
  const sites: Site[] = [];
  for (const peer of peers) {
    const group = names.find((each) => each.includes(peer.name)) ?? [];
    sites.push({ peer, group, db: await clients.connectTo(peer) });
  }
  const buckets: PlacedBucket[] = [];
  for (const bucket of deployment.buckets) {
    buckets.push({ ...bucket, ...(await readRoles(peers, bucket.name)) });
  }
  const running = sites.filter(({ group }) => group.length > 0);
  return { deployment, sites, running, buckets, prefix: `${UNMODELLED_PREFIX}step${recorder.steps}/` };
}

function holdLocks(split: Split, holders: readonly Site[]): Promise<FaultCheck[]> {
  const bucket = split.buckets.find(({ name }) => name === LEADER_BUCKET.name) as PlacedBucket;
  return Promise.all(holders.map((holder) => checkHeldLock(split, bucket, holder)));
}

async function prepareChecks(split: Split): Promise<FaultCheck[]> {
  const conflicts = split.buckets.flatMap((bucket) => checkConflicts(split, bucket));
  return [
    ...(await Promise.all(conflicts)),
    ...split.buckets.map((bucket) => checkBucket(split, bucket)),
    ...(await holdLocks(split, split.sites)),
    ...split.buckets.map((bucket) => services.checkAcks(split, bucket)),
    services.checkVisibleWrites(split),
    checkOneServer(split),
    ...(await checkSessions(split)),
    ...(await Promise.all(split.buckets.map((bucket) => checkMetadata(split, bucket)))),
    services.checkHealth(split),
    checkCompleteness(split),
    services.checkTopic(split),
    await services.checkAccess(split),
    await services.checkClusterClient(split),
    await services.checkPresence(split),
    await checkTransactions(split),
  ];
}

const runPhase = (checks: readonly FaultCheck[], phase: keyof FaultCheck): Promise<unknown> =>
  Promise.all(checks.map(async (check) => check[phase]?.()));

async function checkRecovery({ deployment, sites }: Split, checks: readonly FaultCheck[]): Promise<void> {
  await waitUntilStable(deployment);
  await runPhase(checks, 'afterRecovery');
  await Promise.all(sites.map(({ db }) => db.close()));
}

async function beginLongFault(
  deployment: Deployment,
  groups: Groups,
  begin: () => EndFault | Promise<EndFault>,
): Promise<EndFault> {
  const split = await openSplit(deployment, groups);
  const checks = await prepareChecks(split);
  const end = await begin();
  const isOver = Promise.all([
    runPhase(checks, 'atOnce'),
    sleep(FAILOVER_MS).then(() => runPhase(checks, 'afterFailover')),
    sleep(LONG_FAULT_MS),
  ]);
  return async () => {
    await isOver;
    deployment.recorder.log('# the long fault ends');
    await end();
    await runPhase(checks, 'atHealing');
    await checkRecovery(split, checks);
  };
}

/** The application still reaches every peer. */
function beginPartition(deployment: Deployment, groups: Groups, mode: 'close' | 'stall'): Promise<EndFault> {
  const { network } = deployment;
  const proxies = new Set(
    groups.flatMap((group) => network.listPeerCrossings(group.map(({ host }) => host))),
  );
  return beginLongFault(deployment, groups, () => {
    for (const proxy of proxies) {
      if (mode === 'close') proxy.partition();
      else proxy.hold('both');
    }
    return () => {
      for (const proxy of proxies) proxy.heal();
    };
  });
}

export function isolateAll({ deployment }: RunContext): Promise<EndFault> {
  const groups = deployment.peers.map((peer) => [peer]);
  return beginPartition(deployment, groups, 'close');
}

/** The leader gets the largest minority. */
export async function isolateLeader({ deployment }: RunContext): Promise<EndFault> {
  const { leader, others } = await findLeader(deployment);
  const majority = Math.floor(deployment.peers.length / 2) + 1;
  return beginPartition(
    deployment,
    [others.slice(0, majority), [leader, ...others.slice(majority)]],
    'stall',
  );
}

export async function killLeader({ deployment }: RunContext): Promise<EndFault> {
  const { leader, others } = await findLeader(deployment);
  return beginLongFault(deployment, [others], async () => {
    await leader.stop('SIGKILL');
    return () => leader.start();
  });
}

export async function freezeLeader({ deployment }: RunContext): Promise<EndFault> {
  const { leader, others } = await findLeader(deployment);
  let readsChecked: Promise<void> | undefined;
  const endFault = await beginLongFault(deployment, [others], () => {
    leader.signal('SIGSTOP');
    return () => {
      const resumed = sleep(QUEUED_READS_MS).then(() => leader.signal('SIGCONT'));
      // The other peers have closed their links to the leader by now.
      readsChecked = checkStalledReads(deployment, leader, 'long-freeze', resumed);
      return resumed;
    };
  });
  return async () => {
    await endFault();
    await readsChecked;
  };
}

/** A planned change: the calls at the other peers succeed, and their locks last. */
export const restartLeader: OperatorAction = async ({ deployment }) => {
  const { leader, others } = await findLeader(deployment);
  const split = await openSplit(deployment, [others]);
  const checks = await holdLocks(split, split.running);
  return {
    peers: [leader],
    async run() {
      deployment.recorder.isHealthy = false;
      await leader.stop('SIGTERM');
      await leader.start();
    },
    finish: () => checkRecovery(split, checks),
  };
};

export const race: OperatorAction = async (context) => {
  const { deployment, application, choose } = context;
  // The races need the CPU of the workloads.
  await application.pause();
  // Give the two leader buckets different leaders. A common leader would prepare two transactions in the same
  // order in both buckets, which hides write skew.
  const { leader, others } = await findLeader(deployment);
  await operate(context, leader, ['voters', ONE_VOTER_BUCKET.name, choose.one(others).name]);
  await waitUntilStable(deployment);
  const split = await openSplit(deployment, [deployment.peers]);
  return {
    async run() {
      await checkRaces(split);
      await compareEachSide(split);
    },
    finish: () => checkRecovery(split, []),
  };
};

/** After each step, the cluster must recover, converge, and agree with the model and with every reader. */
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  BucketDetails,
  ClusterStatus,
  Leadership,
  PeerInfo,
  Status,
  SyncCheck,
} from '../../../src/index.ts';
import type { Choices } from './choices.ts';
import { readClockWithoutLag } from './machine-lag.ts';
import { findDifferences } from './model.ts';
import { describeError } from './recorder.ts';
import type { Deployment } from './testbed/deployment.ts';
import type { OperatedPeer } from './testbed/operated-peer.ts';
import type { TestApplication } from './work/application.ts';
import { allowLossOfEphemeralKeys, MAX_TTL_MS } from './work/keys.ts';
import type { ClusterContents } from './work/workload.ts';

/** Longer than the longest backoff of a peer, a client or a connector. */
export const MAX_RECOVERY_MS = 40_000;
/** A peer hides the ephemeral keys of a silent host within about 4 seconds. */
const HOST_TIMEOUT_MS = 5000;
const FIRST_POLL_MS = 100;
const MAX_POLL_MS = 2000;

export interface RunContext {
  readonly deployment: Deployment;
  readonly application: TestApplication;
  readonly choose: Choices;
}

/** Ends a seed. The recorder already has the violations. */
export class ViolationFound extends Error {}

/** Repeats a check until it finds no violation. */
export async function waitForNoViolation(
  { recorder }: Deployment,
  check: () => Promise<string[]>,
): Promise<void> {
  const deadline = readClockWithoutLag() + MAX_RECOVERY_MS;
  for (let pollMs = FIRST_POLL_MS; ; pollMs = Math.min(pollMs * 1.3, MAX_POLL_MS)) {
    const violations = await check().catch((error: unknown) => [`no recovery: ${describeError(error)}`]);
    if (violations.length === 0) return;
    recorder.log(`# waiting: ${String(violations[0])}`);
    if (readClockWithoutLag() > deadline) {
      for (const violation of violations) recorder.fail(violation);
      throw new ViolationFound();
    }
    await sleep(pollMs);
  }
}

/** @throws unless the peer is linked and ready, and sees no bucket move */
async function assertStable(deployment: Deployment, peer: OperatedPeer): Promise<void> {
  const { admin } = peer;
  const links = await admin.send<PeerInfo[]>('GET', '/peers');
  const upStates = deployment.plan.hasPartialView ? ['connected', 'alive'] : ['connected'];
  for (const other of deployment.permanentPeers) {
    const isUp = links.some(({ name, state }) => name === other.name && upStates.includes(state));
    if (other !== peer && !isUp) throw new Error(`no link to ${other.name}`);
  }
  await admin.send('GET', '/readyz', { writes: true, verbose: true });
  const { replacedMembers = [] } = await admin.send<Status>('GET', '/status');
  if (replacedMembers.length > 0) throw new Error('the former id of a restored peer is still a member');
  const permanentNames = deployment.permanentPeers.map(({ name }) => name);
  const temporaryNames = deployment.peers.filter((other) => other.isTemporary).map(({ name }) => name);
  for (const { name, policy } of deployment.buckets) {
    const { placement } = await admin.send<BucketDetails>('GET', `/buckets/${name}`);
    for (const { holders } of placement) {
      const counted = holders.filter((holder) => !temporaryNames.includes(holder.name ?? ''));
      // If no peer matches the selectors, the former holders keep the bucket.
      const hasAssigned = counted.some(({ assigned }) => assigned);
      const isStable = counted.every(
        (holder) => holder.state === 'serving' && holder.reachable && holder.assigned === hasAssigned,
      );
      if (!isStable) throw new Error(`${name} is moving: ${JSON.stringify(counted)}`);
    }
    if (policy !== 'leader') continue;
    const leadership = await admin.send<Leadership>('GET', '/voters', { bucket: name });
    if (leadership.voters.some(({ state }) => state === 'replaced')) {
      throw new Error(`${name} has a restored voter without a vote`);
    }
    const presumedLeader = deployment.plan.hasPartialView ? leadership.presumedLeader : undefined;
    const leader = leadership.leader ?? presumedLeader;
    if (leadership.nextVoters || !permanentNames.includes(leader?.name ?? '')) {
      throw new Error(`${name} has no stable leader`);
    }
  }
}

export async function waitUntilStable(deployment: Deployment): Promise<void> {
  await waitForNoViolation(deployment, async () => {
    for (const peer of deployment.peers) {
      try {
        await assertStable(deployment, peer);
      } catch (error) {
        return [`no recovery: ${peer.name}: ${describeError(error)}`];
      }
    }
    return [];
  });
}

async function findBrokenClients({ deployment, choose }: RunContext): Promise<string[]> {
  await deployment.clients.connectMissing(deployment.peers, choose);
  for (const { name, db } of deployment.clients.all) {
    for (const { name: bucket } of deployment.buckets) {
      try {
        await db.get('probe', { bucket });
      } catch (error) {
        return [`no recovery of a client: ${name} ${bucket}: ${describeError(error)}`];
      }
    }
  }
  return [];
}

async function findSilentPeers(deployment: Deployment): Promise<string[]> {
  const { admin, name } = deployment.peers[0] as OperatedPeer;
  const { peers } = await admin.send<ClusterStatus>('GET', '/cluster-status');
  const answering = peers.filter(({ status }) => status).map((peer) => peer.name);
  const silent = deployment.permanentPeers.filter((peer) => !answering.includes(peer.name));
  return silent.map((peer) => `wrong status: ${name} has no answer from ${peer.name}`);
}

/** Reads every bucket at every peer. @throws unless the peers are in sync and agree */
async function readContents({ peers, buckets }: Deployment): Promise<ClusterContents> {
  const contents = new Map<string, Map<string, string>>();
  for (const peer of peers) {
    const sync = await peer.admin.send<SyncCheck>('GET', '/check-sync');
    if (peers.length > 1 && !sync.inSync) {
      throw new Error(`${peer.name} is not in sync: ${JSON.stringify(sync)}`);
    }
  }
  for (const peer of peers) {
    for (const { name } of buckets) {
      const entries = await peer.admin.readBucket(name);
      const [difference] = findDifferences(entries, contents.get(name) ?? entries);
      if (difference) throw new Error(`${peer.name} differs from another peer: ${name} ${difference}`);
      contents.set(name, entries);
    }
  }
  return contents;
}

export async function waitUntilConverged(deployment: Deployment): Promise<void> {
  await waitForNoViolation(deployment, async () => {
    await readContents(deployment);
    return [];
  });
}

async function compareWithModel({ deployment, application }: RunContext): Promise<string[]> {
  const contents = await readContents(deployment);
  const violations: string[] = [];
  for (const workload of application.workloads) {
    const found = await workload.findViolations?.(contents);
    violations.push(...(found ?? []));
  }
  for (const { name, model } of deployment.buckets) {
    const wrongKeys = model.findViolations(contents.get(name) ?? new Map());
    violations.push(...wrongKeys.map((text) => `wrong value: ${name} ${text}`));
  }
  if (violations.length > 0) return violations;
  for (const { name, model } of deployment.buckets) model.settle(contents.get(name) ?? new Map());
  for (const workload of application.workloads) workload.settle?.(contents);
  return [];
}

const sleepUntil = (time: number): Promise<void> => sleep(Math.max(0, time - Date.now()));

/** Leaves the application paused, and every write at all holders. @throws ViolationFound */
export async function checkpoint(context: RunContext): Promise<void> {
  const { deployment, application, choose } = context;
  const { recorder, plan } = deployment;
  const faultEndedAt = Date.now();
  // The work continues while the cluster recovers and its buckets move.
  await waitUntilStable(deployment);
  await application.pause();
  await waitForNoViolation(deployment, () => findBrokenClients(context));
  await waitForNoViolation(deployment, () => findSilentPeers(deployment));
  await application.connector?.start(choose);
  // The model must not settle on a value that is about to disappear.
  if (plan.workloads.includes('ttls')) await sleepUntil(application.lastCallAt + MAX_TTL_MS);
  if (plan.workloads.includes('ephemeral') && !recorder.isHealthy) {
    allowLossOfEphemeralKeys(deployment);
    await sleepUntil(faultEndedAt + HOST_TIMEOUT_MS);
  }
  await waitUntilStable(deployment);
  await waitForNoViolation(deployment, () => compareWithModel(context));
  if (recorder.violations.length > 0) throw new ViolationFound();
  await deployment.availability.settle(deployment.peers, deployment.buckets);
  recorder.log('# checkpoint passed');
  recorder.isHealthy = true;
}

/** The faults in which nothing crashes. Each lasts until the cluster has shown that it makes progress. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Leadership } from '../../../../src/index.ts';
import { type RunContext, waitForNoViolation } from '../checkpoint.ts';
import { describeError } from '../recorder.ts';
import type { DiskFault } from '../testbed/faulty-disk.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { APPLICATION_HOST } from '../testbed/routed-network.ts';
import { UNMODELLED_PREFIX } from '../work/workload.ts';

const THIN_BYTES_PER_SECOND = 40_000;
/** On a thin link, this value takes longer than `gossip.pingTimeoutMs`. */
const PHOTO = 'x'.repeat(700_000);
/** A peer notices a hung disk after 5 seconds. */
const MIN_DISK_FAULT_MS = 6000;
/** Longer than the deadline of a call. */
const OUTAGE_MS = 12_000;

export type EndFault = () => unknown;

async function expectProgress({ deployment }: RunContext, attempt: () => Promise<unknown>): Promise<void> {
  await waitForNoViolation(deployment, () =>
    attempt().then(
      () => [],
      (error: unknown) => [`no progress: ${describeError(error)}`],
    ),
  );
}

/** Limits the bandwidth between one peer and all other peers and clients, until a large value has reached it. */
export function beginThinLinks(context: RunContext, idlePeers: OperatedPeer[]): EndFault | undefined {
  const { deployment, choose } = context;
  const remote = choose.oneIfAny(idlePeers);
  const writer = deployment.permanentPeers.find((peer) => peer !== remote);
  if (!remote || !writer) return undefined;
  deployment.recorder.log(`# the links of ${remote.name} are thin`);
  const proxies = deployment.network.listCrossings([remote.host]);
  deployment.markDisturbed(proxies);
  for (const proxy of proxies) proxy.bytesPerSecond = THIN_BYTES_PER_SECOND;
  const prefix = `${UNMODELLED_PREFIX}photo${deployment.recorder.steps}`;
  return async () => {
    await writer.admin.set(prefix, PHOTO, { bucket: 'default' });
    await expectProgress(context, async () => {
      // The workloads can keep the link full, and a default read then fails with `CATCHING_UP`.
      const keys = await remote.admin.send('GET', '/keys', { prefix, consistency: 'stale' });
      if (!JSON.stringify(keys).includes(prefix)) throw new Error(`${remote.name} lacks a large value`);
    });
    for (const proxy of proxies) proxy.bytesPerSecond = Infinity;
  };
}

/** A peer that cannot store a write acknowledges none, neither its own nor that of another peer, and reports it. */
async function checkBrokenDisk(
  { deployment }: RunContext,
  sick: OperatedPeer,
  healthy: OperatedPeer,
): Promise<void> {
  const path = `/key/${encodeURIComponent(`${UNMODELLED_PREFIX}durable`)}`;
  const writes = Promise.any([
    sick.admin.send('PUT', path, {}, 1),
    healthy.admin.send('PUT', path, { acks: 'all' }, 2),
  ]);
  const isAcknowledged = writes.then(
    () => true,
    () => false,
  );
  await sleep(MIN_DISK_FAULT_MS);
  if (await Promise.race([isAcknowledged, sleep(0, false)])) {
    deployment.recorder.fail(`broken promise: a write was acknowledged without the disk of ${sick.name}`);
  }
  await waitForNoViolation(deployment, () =>
    sick.admin.send('GET', '/readyz', { writes: true }).then(
      () => [`broken promise: ${sick.name} reports that it is ready for writes`],
      () => [],
    ),
  );
}

/** Breaks the disk of a leader, until the other voters have committed a write. */
export async function beginDiskFault(
  context: RunContext,
  idlePeers: OperatedPeer[],
  fault: DiskFault,
): Promise<EndFault | undefined> {
  const { deployment, choose } = context;
  const [anyPeer] = idlePeers;
  const bucket = deployment.listBuckets(['leader']).find(({ layout }) => layout === 'config');
  if (!anyPeer || !bucket) return undefined;
  const options = { bucket: bucket.name };
  const { leader } = await anyPeer.admin.send<Leadership>('GET', '/voters', options);
  const sick = idlePeers.find(({ name }) => name === leader?.name) ?? choose.one(idlePeers);
  const healthy = choose.one(deployment.permanentPeers.filter((peer) => peer !== sick));
  const write = (): Promise<unknown> => healthy.admin.set(`${UNMODELLED_PREFIX}progress`, fault, options);
  sick.setDiskFault(fault);
  const isNoticed = fault === 'slow' ? sleep(MIN_DISK_FAULT_MS) : checkBrokenDisk(context, sick, healthy);
  return async () => {
    await isNoticed;
    await expectProgress(context, write);
    await expectProgress(context, async () => {
      const current = await healthy.admin.send<Leadership>('GET', '/voters', options);
      if (fault !== 'slow' && current.leader?.name === sick.name) throw new Error(`${sick.name} still leads`);
    });
    await expectProgress(context, write);
    sick.setDiskFault(undefined);
  };
}

/** Separates the application from all other hosts. A watch must outlast that, and report a later write. */
export async function beginOutage(
  context: RunContext,
  idlePeers: OperatedPeer[],
): Promise<EndFault | undefined> {
  const { deployment, choose } = context;
  const peer = choose.oneIfAny(idlePeers);
  if (!peer) return undefined;
  const db = await deployment.clients.connectTo(peer);
  const key = `${UNMODELLED_PREFIX}outage`;
  const changes = db.watch({ prefix: key });
  await db.set(key, 'before');
  await changes.next();
  const proxies = deployment.network.listCrossings([APPLICATION_HOST]);
  deployment.markDisturbed(proxies);
  for (const proxy of proxies) proxy.partition();
  const isOver = sleep(OUTAGE_MS);
  return async () => {
    await isOver;
    for (const proxy of proxies) proxy.heal();
    await expectProgress(context, () => db.set(key, 'after'));
    try {
      const { done } = await changes.next();
      if (done) throw new Error('no error');
    } catch (error) {
      deployment.recorder.fail(`stream ended in an outage: ${describeError(error)}`);
    }
    await db.close();
  };
}

/** The operator action that runs short-lived temporary peers, as a deploy of an application does. */
import { setTimeout as sleep } from 'node:timers/promises';
import { checkpoint, type RunContext, waitForNoViolation } from '../checkpoint.ts';
import { toValueState } from '../model.ts';
import type { CallOutcome } from '../recorder.ts';
import type { LiveBucket } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import type { OperatorAction } from './operator.ts';

/** The second pod can reuse the writer id of the first. The third must not reuse that of the second. */
const POD_ENDINGS = ['SIGTERM', 'SIGKILL', 'SIGTERM'] as const;
/** All pods increment one key, so a total that is lost or counted twice under a reused writer id shows. */
const COUNTER_KEY = 'deploys/count';
const WAIT_FOR_MEMBERS = { acks: 'majority' };
/** Long enough for the members to agree on the collection of a tombstone. */
const POD_STALL_MS = 1500;
let lastValue = 0;

type Status = CallOutcome<unknown>['status'];

interface PodWrite {
  readonly status: Status;
  addToModel(status: Status): void;
}

async function write(
  { deployment }: RunContext,
  pod: OperatedPeer,
  bucket: LiveBucket,
  quorum: object,
): Promise<PodWrite> {
  const db = pod.admin;
  const client = { name: `http@${pod.name}`, kind: 'http', db, peer: pod } as const;
  const options = { bucket: bucket.name, ...quorum };
  if (bucket.policy === 'counter') {
    const target = { feature: 'counters', client, bucket };
    const { status } = await deployment.call(target, `${COUNTER_KEY} incr 1`, () =>
      db.incr(COUNTER_KEY, 1, options),
    );
    return { status, addToModel: (final) => bucket.model.counter(COUNTER_KEY).add(1, final) };
  }
  lastValue++;
  const value = `v${lastValue}`;
  const key = `deploys/${value}`;
  const target = { feature: 'values', client, bucket, isCondition: bucket.policy === 'fww' };
  const { status } = await deployment.call(target, `${key} set`, () => db.set(key, value, options));
  return { status, addToModel: (final) => bucket.model.register(key).write(toValueState(value), final) };
}

function writeEachBucket(context: RunContext, pod: OperatedPeer, quorum: object = {}): Promise<PodWrite[]> {
  const buckets = context.deployment.listBuckets(['lww', 'fww', 'siblings', 'counter']);
  return Promise.all(buckets.map((bucket) => write(context, pod, bucket, quorum)));
}

async function deleteCounter({ deployment, choose }: RunContext, bucket: LiveBucket): Promise<void> {
  const peer = choose.one(deployment.permanentPeers);
  const client = { name: `http@${peer.name}`, kind: 'http', db: peer.admin, peer } as const;
  const target = { feature: 'counters', client, bucket };
  const send = () => client.db.delete(COUNTER_KEY, { bucket: bucket.name });
  const { status } = await deployment.call(target, `${COUNTER_KEY} delete`, send);
  bucket.model.counter(COUNTER_KEY).removeObserved(status);
}

/** Deletes the counters while the links of the pod stall, so that the pod continues the deleted totals. */
async function writeAfterUnseenDelete(context: RunContext, pod: OperatedPeer): Promise<PodWrite[]> {
  const { deployment } = context;
  const { network, recorder } = deployment;
  // A temporary peer dials all of its links.
  const proxies = network.listOutgoing(pod.host);
  recorder.isHealthy = false;
  recorder.log(`# the links of ${pod.name} stall`);
  for (const proxy of proxies) proxy.hold('both');
  for (const bucket of deployment.listBuckets(['counter'])) await deleteCounter(context, bucket);
  // A write that the pod forwards to a holder ends only after the stall.
  const writing = writeEachBucket(context, pod);
  await sleep(POD_STALL_MS);
  for (const proxy of proxies) proxy.heal();
  return writing;
}

async function runPod(
  context: RunContext,
  signal: (typeof POD_ENDINGS)[number],
  writeLast = writeEachBucket,
): Promise<void> {
  const { deployment } = context;
  const pod = deployment.configurePod();
  await pod.start();
  await waitForNoViolation(deployment, async () => {
    await pod.admin.send('GET', '/readyz');
    return [];
  });
  const replicated = await writeEachBucket(context, pod, WAIT_FOR_MEMBERS);
  for (const each of replicated) each.addToModel(each.status);

  const unconfirmed = await writeLast(context, pod);
  if (signal === 'SIGKILL') deployment.recorder.isHealthy = false;
  await pod.stop(signal);
  pod.wipe();
  const hasHandedOver = pod.exitCode === 0;
  if (!hasHandedOver && deployment.recorder.isHealthy) {
    deployment.recorder.failUnlessSlow(
      `failure in a healthy cluster: ${pod.name} did not hand over its writes`,
    );
  }
  for (const each of unconfirmed) {
    // A limit: a write is lost with its only copy.
    const mayBeLost = each.status === 'acknowledged' && !hasHandedOver;
    each.addToModel(mayBeLost ? 'unknown' : each.status);
  }
}

export const deploy: OperatorAction = (context) => ({
  async run() {
    for (const signal of POD_ENDINGS) await runPod(context, signal);
  },
  async finish() {
    // The delete must remove the sum of this checkpoint, although the next pods reuse a writer id in that sum.
    await checkpoint(context);
    await runPod(context, 'SIGTERM', writeAfterUnseenDelete);
    await runPod(context, 'SIGTERM');
  },
});

/** Callers at all interfaces race on one new key, and their history must be that of one server. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../../src/model/base/random.ts';
import type { KeyKind, KeyTarget, Store } from '../../../tools/one-server/key-calls.ts';
import { KeyHistory } from '../../../tools/one-server/key-history.ts';
import { Choices } from '../choices.ts';
import type { OperatorActionName, PlannedBucket } from '../plan.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import { type ClusterWorkload, UNMODELLED_PREFIX } from './workload.ts';

/** One key takes two dozen calls, so this workload pauses for longer than the others. */
const PAUSE_MS = 200;
const CLEAN_CHANGES: readonly OperatorActionName[] = ['restart', 'restart-leader', 'join'];
/** These replace keys, even in a healthy cluster. */
const RESTORES: readonly OperatorActionName[] = ['restore', 'restore-old', 'rebuild'];

const KEY_KINDS: Record<PlannedBucket['policy'], readonly KeyKind[]> = {
  lww: ['value', 'object'],
  fww: ['first value'],
  counter: ['counter'],
  set: ['set'],
  leader: ['value', 'object', 'counter', 'set'],
  siblings: [],
  record: ['object'],
};

/** Returns a target for each kind of key that the bucket can store. */
export function listTargets({ name, policy }: PlannedBucket, prefix: string): KeyTarget[] {
  const partnerBucket = policy === 'leader' ? name : undefined;
  return KEY_KINDS[policy].map((kind, index) => ({
    bucket: name,
    key: `${prefix}-${index}.`,
    kind,
    partnerBucket,
  }));
}

/** Whether the promise has held since the last checkpoint. */
function isPromised({ plan, recorder, availability: { step } }: Deployment, bucket: LiveBucket): boolean {
  if (bucket.isDeleted || (step && RESTORES.includes(step.action))) return false;
  const isLeaderBucket = bucket.policy === 'leader';
  // In a partial view, a write waits for no other peer.
  if (plan.hasPartialView && !isLeaderBucket) return false;
  if (recorder.isHealthy) return true;
  if (!step) return false;
  const isCleanChange = CLEAN_CHANGES.includes(step.action);
  if (isLeaderBucket) return isCleanChange || step.action === 'wait';
  return isCleanChange && !step.fault && !step.takeover;
}

/** Each access token has its own idempotency keys. So callers with and without the token cannot race on one key. */
function listCallers({ clients }: Deployment): PooledClient<Store>[] {
  const all = clients.all as PooledClient<Store>[];
  if (clients.token === undefined) return all;
  const withToken = all.filter(({ kind }) => kind !== 'embedded' && kind !== 'shared');
  return withToken.length > 0 ? withToken : all;
}

export function createOneServerWorkload(deployment: Deployment): ClusterWorkload {
  const { recorder, plan } = deployment;
  let keys = 0;
  return {
    ownChoices: new Choices(plan.seed),
    async work(choose) {
      keys++;
      const bucket = choose.oneIfAny(deployment.buckets);
      const target = bucket && choose.oneIfAny(listTargets(bucket, `${UNMODELLED_PREFIX}server${keys}`));
      if (!bucket || !target) return;
      const history = new KeyHistory(target, {
        random: Random.fromNumber(choose.nextSeed()),
        listStores: () => listCallers(deployment),
        async attempt(client, method, send) {
          const call = { feature: 'one-server', client, bucket };
          const { status } = await deployment.call(call, `${target.key} ${method}`, send);
          return status === 'acknowledged';
        },
      });
      await history.run();
      const violation = isPromised(deployment, bucket) ? history.findViolation() : undefined;
      if (violation) {
        const text = `unlike one server: ${bucket.name} ${target.key} ${violation.kind}: ${violation.lines.join('; ')}`;
        // In a gossip bucket, the peers stop waiting for a peer that a slow machine has stalled.
        if (bucket.policy === 'leader') recorder.fail(text);
        else recorder.failUnlessSlow(text);
      }
      await sleep(PAUSE_MS);
    },
  };
}

import { setTimeout as sleep } from 'node:timers/promises';
import type { Lock } from '../../../../src/index.ts';
import type { Choices } from '../choices.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { ClusterWorkload } from './workload.ts';

const TTL_MS = 3000;
const MAX_WAIT_MS = 1000;
const MAX_HOLD_MS = 80;

/** Two callers compete for one lock in each leader bucket. The lock excludes, and its fencing token rises. */
export function createLockWorkloads(deployment: Deployment): ClusterWorkload[] {
  const { recorder } = deployment;
  // Both tables use the name of the bucket, because a fenced resource outlives the bucket.
  const holders = new Map<string, Lock>();
  const lastTokens = new Map<string, number>();

  async function hold(bucket: string, lock: Lock, holdMs: number): Promise<number> {
    const token = lock.fencingToken;
    const lastToken = lastTokens.get(bucket) ?? 0;
    const holder = holders.get(bucket);
    if (holder && !holder.signal.aborted) recorder.fail(`two lock holders: ${bucket}`);
    if (token <= lastToken) {
      recorder.fail(`fencing token did not rise: ${bucket} gave ${token} after ${lastToken}`);
    }
    lastTokens.set(bucket, token);
    holders.set(bucket, lock);
    await sleep(holdMs);
    if (holders.get(bucket) === lock) holders.delete(bucket);
    return token;
  }

  async function work(choose: Choices): Promise<void> {
    const bucket = choose.oneIfAny(deployment.listBuckets(['leader']));
    if (!bucket) return;
    const client = choose.one(deployment.clients.library);
    const options = { bucket: bucket.name, ttlMs: TTL_MS, timeoutMs: MAX_WAIT_MS, ifAvailable: true };
    const holdMs = choose.integer(0, MAX_HOLD_MS);
    const request = (): Promise<unknown> =>
      client.db.locks.request('job', options, (lock) => lock && hold(bucket.name, lock, holdMs));
    const acquire = async (): Promise<unknown> => {
      const lock = await client.db.locks.acquire('job', options);
      return lock && hold(bucket.name, lock, holdMs).finally(() => lock.release());
    };
    await deployment.call({ feature: 'locks', client, bucket }, 'lock', holdMs % 2 === 0 ? request : acquire);
  }

  return [{ work }, { work }];
}

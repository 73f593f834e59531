/** Transfers between leader buckets. Each caller has one account in each of two buckets, whose total is zero. */
import type { Choices } from '../choices.ts';
import { toValueState } from '../model.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import type { ClusterContents, ClusterWorkload } from './workload.ts';

export const ACCOUNT_PREFIX = 'account/';
const ACCOUNTS = ['a', 'b', 'c', 'd'].map((name) => ACCOUNT_PREFIX + name);
/** Every caller reads this account. The transactions on the other accounts never conflict. */
const CONTENDED_ACCOUNT = `${ACCOUNT_PREFIX}a`;

/** The accounts with a transfer of unknown outcome, which may still be running until the next checkpoint. */
const accountsInDoubt = new Set<string>();

function listConflictCodes(account: string): string[] {
  const mayConflict = account === CONTENDED_ACCOUNT || accountsInDoubt.has(account);
  return mayConflict ? ['KEY_LOCKED', 'TRANSACTION_ABORTED'] : [];
}

/** Returns the buckets of the accounts, which no action deletes. */
export function listBankBuckets({ plan, buckets }: Deployment): LiveBucket[] {
  if (!plan.workloads.includes('transactions')) return [];
  const names = plan.buckets.slice(-2).map(({ name }) => name);
  return buckets.filter(({ name }) => names.includes(name));
}

async function transfer(deployment: Deployment, account: string, choose: Choices): Promise<void> {
  const [from, to] = listBankBuckets(deployment) as [LiveBucket, LiveBucket];
  // Any leader bucket may count the transfer, including one that an operator is about to delete.
  const bucket = choose.one(deployment.listBuckets(['leader']));
  const client = choose.one(deployment.clients.library);
  const amount = choose.integer(1, 9);
  const increments = [
    { target: bucket, key: `transfers/${account}`, by: 1 },
    { target: from, key: account, by: -amount },
    { target: to, key: account, by: amount },
  ];
  const commit = () => {
    let atomic = client.db.atomic();
    for (const { target, key, by } of increments) atomic = atomic.incr(key, by, { bucket: target.name });
    return atomic.commit();
  };
  const { status } = await deployment.call(
    { feature: 'transactions', client, bucket, conflictCodes: listConflictCodes(account) },
    `${account} transfer ${amount}`,
    commit,
  );
  if (status === 'unknown') accountsInDoubt.add(account);
  for (const { target, key, by } of increments) target.model.counter(key).add(by, status);
}

async function readTotal(deployment: Deployment, account: string, choose: Choices): Promise<void> {
  const buckets = listBankBuckets(deployment);
  const client = choose.one(deployment.clients.library);
  const target = {
    feature: 'transactions',
    client,
    bucket: choose.one(buckets),
    conflictCodes: listConflictCodes(account),
  };
  const outcome = await deployment.call(target, `${account} total`, () =>
    client.db.transaction(async (transaction) => {
      let total = 0;
      for (const { name } of buckets) {
        total += (await transaction.get<number>(account, { bucket: name })) ?? 0;
      }
      return total;
    }),
  );
  if (outcome.status === 'acknowledged' && outcome.value !== 0) {
    deployment.recorder.fail(`wrong total in a transaction: ${account} is ${outcome.value}`);
  }
}

/** A linearizable read waits for a prepared transaction, so no checkpoint passes while one is unfinished. */
async function findUnfinished(
  deployment: Deployment,
  account: string,
  contents: ClusterContents,
): Promise<string[]> {
  const { db } = deployment.clients.all[0] as PooledClient;
  for (const { name: bucket } of deployment.listBuckets(['leader'])) {
    for (const key of [account, `transfers/${account}`]) {
      const value = await db.get(key, { bucket, consistency: 'linearizable' });
      if (toValueState(value) !== contents.get(bucket)?.get(key)) {
        return [`unfinished transaction: ${bucket} ${key}`];
      }
    }
  }
  return [];
}

export function createBankWorkloads(deployment: Deployment): ClusterWorkload[] {
  return ACCOUNTS.map((account) => ({
    racesBackups: true,
    async work(choose: Choices): Promise<void> {
      if (choose.chance(0.8)) await transfer(deployment, account, choose);
      else await readTotal(deployment, choose.one([account, CONTENDED_ACCOUNT]), choose);
    },
    async findViolations(contents: ClusterContents): Promise<string[]> {
      let total = 0;
      for (const { name } of listBankBuckets(deployment)) {
        total += Number(contents.get(name)?.get(account) ?? 0);
      }
      if (total !== 0) return [`wrong total: ${account} is ${total}`];
      return await findUnfinished(deployment, account, contents);
    },
    settle(): void {
      accountsInDoubt.delete(account);
    },
  }));
}

/** After a restore of the accounts, only their totals are known. This makes the model accept the balances. */
export async function adoptBalances(deployment: Deployment, choose: Choices): Promise<void> {
  const { db } = choose.one(deployment.clients.all);
  for (const { name, model } of listBankBuckets(deployment)) {
    for (const account of ACCOUNTS) {
      const balance = await db.get(account, { bucket: name, consistency: 'linearizable' });
      model.counter(account).settle(JSON.stringify(balance));
    }
  }
}

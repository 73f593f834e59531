/** Transactions that the fault interrupts. Their two buckets have different voters, so one can fail alone. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasQuorum } from '../availability.ts';
import { MAX_RECOVERY_MS } from '../checkpoint.ts';
import { LEADER_BUCKET, ONE_VOTER_BUCKET } from '../plan.ts';
import { assertSoon, checkAtEachSite, type FaultCheck, type Site, type Split } from './split.ts';

const BUCKETS: readonly string[] = [ONE_VOTER_BUCKET.name, LEADER_BUCKET.name];
const CALLERS_PER_SITE = 6;
/** The callers start one after another, so that the fault meets every phase of a commit. */
const START_INTERVAL_MS = 30;

function commit({ db }: Site, key: string): Promise<unknown> {
  let atomic = db.atomic();
  for (const bucket of BUCKETS) atomic = atomic.set(key, true, { bucket });
  return atomic.commit();
}

/** Call it directly before the fault. */
export async function checkTransactions(split: Split): Promise<FaultCheck> {
  const keys: string[] = [];
  const acknowledged = new Set<string>();
  let hasFaultBegun = false;
  async function commitUntilFault(site: Site): Promise<void> {
    while (!hasFaultBegun) {
      const key = `${split.prefix}transaction${keys.length}`;
      keys.push(key);
      const [{ status }] = await Promise.allSettled([commit(site, key)]);
      if (status === 'rejected') return;
      acknowledged.add(key);
    }
  }
  async function listIncomplete({ db }: Site): Promise<string[]> {
    const reads = BUCKETS.map((bucket) => db.getMany(keys, { bucket, consistency: 'linearizable' }));
    const [left = [], right = []] = await Promise.all(reads);
    return keys.filter((key, i) => left[i] !== right[i] || (acknowledged.has(key) && !left[i]));
  }
  async function testCommit(site: Site): Promise<void> {
    const buckets = split.buckets.filter(({ name }) => BUCKETS.includes(name));
    const committed = commit(site, `${split.prefix}transaction/${site.peer.name}`);
    if (buckets.every((bucket) => hasQuorum(bucket, site.group))) await committed;
    else await assert.rejects(committed);
  }
  const callers: Promise<void>[] = [];
  for (let count = 0; count < CALLERS_PER_SITE; count++) {
    callers.push(...split.sites.map(commitUntilFault));
    await sleep(START_INTERVAL_MS);
  }
  await assertSoon(() => acknowledged.size > 0, true);
  return {
    atOnce() {
      hasFaultBegun = true;
      return Promise.all(callers);
    },
    afterFailover: () => checkAtEachSite(split, 'a transaction needs a quorum in each bucket', testCommit),
    afterRecovery: () =>
      checkAtEachSite(split, 'a transaction is complete or absent', (site) =>
        assertSoon(() => listIncomplete(site), [], MAX_RECOVERY_MS),
      ),
  };
}

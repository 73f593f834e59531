/** What a write stores beside its value outlasts a crash and a change of leader, and reaches a peer that catches up. */
import assert from 'node:assert/strict';
import { hasHolder, hasQuorum } from '../availability.ts';
import { MAX_RECOVERY_MS } from '../checkpoint.ts';
import { assertSoon, check, type FaultCheck, type PlacedBucket, type Site, type Split } from './split.ts';

const TTL_MS = 3_600_000;

/** Makes a write, and returns the test of its version, its deadline, its tags and its idempotency key. */
async function write(
  split: Split,
  bucket: PlacedBucket,
  writer: Site,
  key: string,
): Promise<() => Promise<void>> {
  const options = { ttlMs: TTL_MS, tags: ['kept'], idempotencyKey: key };
  const { version } = await writer.db.bucket(bucket.name).set(key, true, options);
  const entry = await writer.db.bucket(bucket.name).entry(key);
  return async () => {
    for (const { db } of split.sites) {
      const store = db.bucket(bucket.name);
      await assertSoon(() => store.entry(key), entry, MAX_RECOVERY_MS);
      const retry = await store.set(key, true, options);
      assert.equal(retry.version, version, 'a retry has written again');
    }
  };
}

/** A peer that lacks the key may refuse a linearizable read, but must not report the key as absent. */
function checkFreshReads(split: Split, { name: bucket }: PlacedBucket, key: string): Promise<unknown> {
  async function test({ db }: Site): Promise<void> {
    const [outcome] = await Promise.allSettled([db.has(key, { bucket, consistency: 'linearizable' })]);
    if (outcome.status === 'fulfilled') assert.equal(outcome.value, true);
  }
  return check(split, `a linearizable read in ${bucket} sees every write`, () =>
    Promise.all(split.sites.map(test)),
  );
}

export async function checkMetadata(split: Split, bucket: PlacedBucket): Promise<FaultCheck> {
  if (bucket.policy !== 'lww' && bucket.policy !== 'leader') return {};
  const key = `${split.prefix}{metadata}`;
  const promise = `${bucket.name} keeps the metadata of a write`;
  const tests = [await write(split, bucket, split.sites[0] as Site, `${key}before`)];
  const writer = split.running.find(({ group }) => hasHolder(bucket, group, key) && hasQuorum(bucket, group));
  return {
    afterFailover: () =>
      check(split, promise, async () => {
        if (writer) tests.push(await write(split, bucket, writer, `${key}during`));
      }),
    async atHealing() {
      // On a slow machine, the write may have timed out.
      const isAcknowledged = tests.length > 1;
      if (isAcknowledged && bucket.policy === 'leader') await checkFreshReads(split, bucket, `${key}during`);
    },
    afterRecovery: () => Promise.all(tests.map((test) => check(split, promise, test))),
  };
}

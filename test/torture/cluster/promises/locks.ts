/** Locks with the default TTL, which are held from before a change of leader until after it. */
import assert from 'node:assert/strict';
import { hasQuorum } from '../availability.ts';
import { MAX_RECOVERY_MS } from '../checkpoint.ts';
import { assertSoon, check, type FaultCheck, type PlacedBucket, type Site, type Split } from './split.ts';

/** A holder keeps its lock if it reaches a quorum. Otherwise it learns of the loss before a waiter gets the lock. */
export async function checkHeldLock(split: Split, bucket: PlacedBucket, holder: Site): Promise<FaultCheck> {
  const name = split.prefix + holder.peer.name;
  const lock = await holder.db.locks.acquire(name, { bucket: bucket.name });
  const subject = `the lock of ${holder.peer.name} in ${bucket.name}`;
  const keepsLock = hasQuorum(bucket, holder.group);
  const waiter = split.running.find((site) => site !== holder && hasQuorum(bucket, site.group));
  let isReleased = false;
  const passedOn = check(split, `${subject} goes to a waiter only when it has ended`, async () => {
    const options = { bucket: bucket.name, timeoutMs: keepsLock ? undefined : MAX_RECOVERY_MS };
    await waiter?.db.locks.request(name, options, (next) => {
      assert.ok(isReleased || lock.signal.aborted, 'two lock holders');
      assert.ok(next.fencingToken > lock.fencingToken, 'the fencing token has not risen');
    });
  });
  return {
    async afterFailover() {
      if (keepsLock) return;
      await check(split, `${subject} reports its loss`, () => assertSoon(() => lock.signal.aborted, true));
      await passedOn;
    },
    async afterRecovery() {
      if (keepsLock) await check(split, `${subject} lasts`, () => lock.signal.throwIfAborted());
      isReleased = true;
      await lock.release();
      await passedOn;
    },
  };
}

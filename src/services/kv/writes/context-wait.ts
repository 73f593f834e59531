import { setTimeout as sleep } from 'node:timers/promises';
import type { Cell } from '../../../model/cell.js';
import type { LocalOp } from '../../../model/write-op.js';
import { hasReceived } from '../../../model/policies/read-context.js';
import type { Bucket } from '../../../replica/core/bucket.js';

/** How long a write waits for the writes that its context names, milliseconds. */
const MAX_CONTEXT_WAIT_MS = 2000;
const POLL_MS = 20;

/**
 * A client may read at one peer and write at another before replication has arrived there. This waits for
 * the writes that the contexts of `ops` name. It resolves after two seconds at the latest; the replica then
 * rejects the write.
 * @param read returns the current state of the bucket and the cell of a key
 * @returns `undefined` if there is nothing to wait for, so that the write keeps its place in the queue
 */
export function waitForContexts(
  ops: readonly LocalOp[],
  read: (key: string) => readonly [Bucket, Cell],
): Promise<void> | undefined {
  const isWaiting = (op: LocalOp): boolean => {
    if (!('value' in op) || !op.context) return false;
    const [{ vector }, cell] = read(op.key);
    return !hasReceived(op.context, cell, vector);
  };
  const wait = async (deadline: number): Promise<void> => {
    do await sleep(POLL_MS);
    while (performance.now() < deadline && ops.some(isWaiting));
  };
  return ops.some(isWaiting) ? wait(performance.now() + MAX_CONTEXT_WAIT_MS) : undefined;
}

import { waitAtMost } from '../../plumbing/async/abort.ts';
import type { DeciderRole } from './decider-role.ts';
import { createUndecidedError } from './decision-queue.ts';

/** A role that has waited longer for the others may be lost, because a voter limits its wait for a recall. */
const MAX_ROLE_WAIT_MS = 1_000;

/**
 * Runs a write while this peer has the roles of several buckets. Each role is kept while the next one is claimed,
 * so every caller must list the roles in the order of their buckets' names.
 * @param deadline on the monotonic clock. The write does not start after it.
 * @throws the errors of `write`, and `CATCHING_UP` if it was not started
 */
export async function runWithRoles<T>(
  roles: readonly DeciderRole[],
  deadline: number,
  write: () => Promise<T>,
): Promise<T> {
  let written: Promise<T> | undefined;
  const isOver = (): boolean => written !== undefined || performance.now() >= deadline;
  const acquire = async ([role, ...rest]: readonly DeciderRole[], heldSince?: number): Promise<unknown> => {
    if (isOver()) return;
    if (role) return role.run(() => role.track(acquire(rest, heldSince ?? performance.now())));
    if (heldSince !== undefined && performance.now() - heldSince > MAX_ROLE_WAIT_MS) return;
    written = write();
    return written;
  };
  while (!isOver()) await waitAtMost(Promise.allSettled([acquire(roles)]), deadline - performance.now());
  if (written) return written;
  throw createUndecidedError();
}

import { getAbortSignal, sleep, waitAtMost } from '../../contract/abort.js';
import type { Database } from '../../contract/database.js';
import { MAX_TIMER_MS } from '../../contract/limits.js';
import { pickOptions } from '../../contract/shared-options.js';
import type { AbortOption } from '../../contract/types/options.js';
import { RumeurError } from '../../model/base/errors.js';
import { validateOptions } from '../../services/dispatcher.js';

const POLL_MS = 50;
const OUTAGE_CODES: ReadonlySet<string> = new Set(['PEER_UNREACHABLE', 'TIMEOUT']);
const SIGNATURE = { name: 'whenSynced', args: [], options: pickOptions('timeoutMs') };

/** Implements `SharedDatabase.whenSynced`. It polls the list of buckets, which reports the readiness of the peer. */
export async function waitUntilSynced(
  db: Database,
  options?: AbortOption & { readonly timeoutMs?: number | undefined },
): Promise<void> {
  const signal = getAbortSignal(options);
  validateOptions(SIGNATURE, options, signal);
  const deadline = performance.now() + (options?.timeoutMs ?? Infinity);
  let reason = 'its owner has not responded';
  do {
    const leftMs = Math.min(deadline - performance.now(), MAX_TIMER_MS);
    const reply = await waitAtMost(
      db.buckets({ signal }).catch(rethrowUnlessOutage),
      Math.max(leftMs, POLL_MS),
    );
    if (reply === undefined) break;
    const isOutage = reply instanceof RumeurError;
    if (!isOutage && Object.values(reply).every(({ notReady }) => !notReady)) return;
    reason = isOutage ? reply.message : 'it has not caught up with its peers';
    await sleep(POLL_MS);
  } while (performance.now() < deadline);
  throw new RumeurError('TIMEOUT', `the shared peer did not become ready in time: ${reason}`, {
    hint: 'use a longer timeout, or continue without waiting. `rumeur doctor` shows what the peer waits for',
  });
}

/** Returns an error that a takeover can cure, and throws any other. */
function rethrowUnlessOutage(error: unknown): RumeurError {
  if (error instanceof RumeurError && OUTAGE_CODES.has(error.code)) return error;
  throw error;
}

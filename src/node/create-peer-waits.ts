/** Implements `whenReady` and `whenSynced`, for `Peer` and for `openShared`. */
import type { CallGuard } from '../client/call-guard.ts';
import { createClosedError } from '../client/lifetime.ts';
import { refuseCallbacks } from '../client/refuse-callbacks.ts';
import { sleep, unlessAborted, waitAtMost, whenAborted } from '../plumbing/async/abort.ts';
import type { NotReady } from '../contract/schemas/status.ts';
import { pickOptions } from '../contract/shared-options.ts';
import type { PeerWaits, WaitOptions } from '../contract/types/peer-waits.ts';
import { createWaitError, explainSyncFailure, type Obstacle } from '../reporting/wait-errors.ts';
import { RumeurError } from '../model/base/errors.ts';
import { validateOptions } from '../services/dispatcher.ts';

const PAUSE_MS = 50;
/** A longer wait repeats its check, because a timer cannot be infinite. */
const MAX_CHECK_MS = 600_000;
/** A peer replies to a check at its deadline, and the reply may take this long to arrive. */
const REPLY_MS = 1_000;
/** The errors that a takeover can cure. */
const OUTAGE_CODES: ReadonlySet<string> = new Set(['PEER_UNREACHABLE', 'TIMEOUT']);
const GOALS = { whenReady: 'ready', whenSynced: 'in sync' } as const;
const OUTAGE_HINT = 'check that the process that runs the peer is alive and not blocked';
const NO_RESPONSE: Obstacle = { reason: 'the peer has not responded', waitingFor: [], hint: OUTAGE_HINT };

/** Returns `undefined` on success. It may wait up to `timeoutMs` for that. */
type Check<T> = (timeoutMs: number, signal: AbortSignal) => Promise<T | undefined>;

/** @param checkReady returns why the peer is not ready */
export function createPeerWaits(guard: CallGuard, checkReady: Check<NotReady>): PeerWaits {
  const checkSync: Check<Obstacle> = async (timeoutMs, signal) => {
    const check = await guard.call('checkSync', [], { timeoutMs, signal });
    if (check.inSync) return undefined;
    return explainSyncFailure(check, await guard.call('status', [], { signal }));
  };
  const wait = (name: keyof PeerWaits, checks: Check<Obstacle>[], options?: WaitOptions): Promise<void> =>
    guard.run(options, async (signal) => {
      validateOptions({ name, args: [], options: pickOptions('timeoutMs') }, options, signal);
      const timeoutMs = options?.timeoutMs ?? Infinity;
      const deadline = performance.now() + timeoutMs;
      // `close` waits for pending calls, so it must abort the check.
      const ended = new AbortController();
      const end = (): void => ended.abort(createClosedError());
      whenAborted(ended.signal, guard.lifetime.onClose(end));
      if (signal) whenAborted(ended.signal, whenAborted(signal, end));
      try {
        for (const check of checks) {
          const obstacle = await repeatCheck(check, deadline, ended.signal);
          if (obstacle) throw createWaitError(GOALS[name], timeoutMs, obstacle);
        }
      } finally {
        end();
      }
    });
  return refuseCallbacks<PeerWaits>({
    whenReady: (options) => wait('whenReady', [checkReady], options),
    whenSynced: (options) => wait('whenSynced', [checkReady, checkSync], options),
  });
}

/** Runs the check at least once. Returns the last obstacle if it has not succeeded by the deadline. */
async function repeatCheck(
  check: Check<Obstacle>,
  deadline: number,
  signal: AbortSignal,
): Promise<Obstacle | undefined> {
  for (;;) {
    const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
    const timeoutMs = Math.min(leftMs, MAX_CHECK_MS);
    const result = unlessAborted(signal, () => check(timeoutMs, signal)).catch(describeOutage);
    const outcome = result.then((obstacle) => obstacle ?? ('passed' as const));
    const found = (await waitAtMost(outcome, timeoutMs + REPLY_MS)) ?? NO_RESPONSE;
    if (found === 'passed') return undefined;
    await sleep(Math.min(PAUSE_MS, Math.max(0, deadline - performance.now())));
    if (performance.now() >= deadline) return found;
  }
}

/** @throws any error that a takeover cannot cure */
function describeOutage(error: unknown): Obstacle {
  if (!(error instanceof RumeurError) || !OUTAGE_CODES.has(error.code)) throw error;
  return { reason: error.message, waitingFor: [], hint: OUTAGE_HINT };
}

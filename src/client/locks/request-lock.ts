import { describeType } from '../../plumbing/describe-type.ts';
import type { Lock, LockOptions } from '../../contract/types/locks.ts';
import { invalidArgument, type RumeurError } from '../../model/base/errors.ts';
import { getAbortSignal } from '../../plumbing/async/abort.ts';
import type { CallGuard } from '../call-guard.ts';
import type { LockClient } from './lock-client.ts';
import { LockAcquisition } from './lock-acquisition.ts';
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import { createClosedError } from '../lifetime.ts';
import { isRecord } from '../../model/base/is-json.ts';
import { rethrowFor } from '../restate-error.ts';

const rethrowForRequest = rethrowFor({
  usage: 'request(name, options?, callback) or acquire(name, options?)',
  options: ['bucket', 'mode', 'ifAvailable', 'timeoutMs', 'ttlMs'],
});

/**
 * How long to keep retrying a request. The limit applies to releasing a lock, and to acquiring a lock when
 * the caller does not want to wait for it.
 */
const RETRY_MS = 5_000;

/** Implements `Locks.request`. */
export async function requestLock(
  guard: CallGuard,
  name: string,
  ...rest: readonly unknown[]
): Promise<unknown> {
  // The call is either `request(name, callback)` or `request(name, options, callback)`.
  const hasOptions = rest.length >= 2;
  const [options = {}, callback] = hasOptions ? rest : [undefined, ...rest];
  const { lifetime } = guard;
  lifetime.check();
  checkRequest(options, callback);
  const { bucket } = options;
  // The `lock` operation validates the remaining options, and rejects unknown ones.
  const peerOptions = { ...options, signal: undefined, ifAvailable: undefined, timeoutMs: undefined };
  const client: LockClient = {
    retryMs: RETRY_MS,
    sleepDetector: lifetime.root.sleepDetector,
    warn: (warning) => lifetime.onWarning(warning),
    lock: (request) =>
      guard
        .call('lock', [name], peerOptions, ({ value }) => value.fencingToken, request)
        .catch(rethrowForRequest),
    renew: (id) => guard.call('renewLock', [name], { bucket }, undefined, { id }),
    async unlock(id) {
      // This call bypasses the guard, because a closing database must still withdraw its requests.
      if (lifetime.root.hasEnded) throw createClosedError();
      const unlocked = Promise.resolve(guard.invoker.call('unlock', [name], { bucket, id }));
      lifetime.track(unlocked);
      await unlocked;
    },
  };
  const acquisition = new LockAcquisition(client, name, options);
  const result = acquisition.hold(callback as (lock: Lock | null) => unknown);
  const removeListener = lifetime.onClose(() => {
    // `close` waits until a request is withdrawn, but never for the callback.
    if (!acquisition.hasStartedWork) lifetime.track(result);
    acquisition.close();
  });
  return result.finally(removeListener);
}

/** Validates the arguments that only the client uses. @throws `ARGUMENT_INVALID` */
function checkRequest(options: unknown, callback: unknown): asserts options is LockOptions {
  const invalid = (what: string, expected: string, value: unknown): RumeurError =>
    invalidArgument(`${what} must be ${expected}, not ${describeType(value)}`);
  if (!isRecord(options)) throw invalid('the options', 'an object', options);
  // These defaults only let an omitted option pass the checks.
  const { ifAvailable = false, timeoutMs = 1 } = options;
  // This throws if `signal` is invalid.
  getAbortSignal(options);
  if (typeof ifAvailable !== 'boolean') throw invalid('option "ifAvailable"', 'true or false', ifAvailable);
  if (!Number.isInteger(timeoutMs) || Number(timeoutMs) < 1 || Number(timeoutMs) > MAX_TIMER_MS) {
    throw invalid('option "timeoutMs"', `an integer from 1 to ${MAX_TIMER_MS}`, timeoutMs);
  }
  if (typeof callback !== 'function') throw invalid('the callback of a lock', 'a function', callback);
}

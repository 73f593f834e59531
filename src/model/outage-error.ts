import { RumeurError } from './base/errors.ts';

export const isDiskError = ({ code }: RumeurError): boolean => code === 'DISK_FULL' || code === 'DISK_FAILED';

const RESTARTING = { reason: 'restart' } as const;

/**
 * Returns the error of the calls and streams that meet a failed store. Whatever has stopped the replica, it restarts as
 * after a disk failure, so callers must retry in the same way.
 */
export function toOutageError(cause: RumeurError): RumeurError {
  if (isDiskError(cause)) return cause;
  return new RumeurError('DISK_FAILED', `this peer is restarting its replica: ${cause.message}`, {
    hint: 'retry, or use another peer. The log of this peer has the cause',
    details: RESTARTING,
    cause,
  });
}

/** Whether the replica restarts although its disk works, so that the store keeps every write that it has taken. */
export const isRestart = (error: RumeurError | undefined): boolean =>
  error?.details?.['reason'] === RESTARTING.reason;

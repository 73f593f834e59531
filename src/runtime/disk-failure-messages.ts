import { type ErrorCode, RumeurError } from '../model/base/errors.ts';
import { isDiskError } from '../model/outage-error.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';

const EVENTS: Readonly<Partial<Record<ErrorCode, string>>> = {
  DISK_FULL: 'disk-full',
  DISK_FAILED: 'disk-failed',
  IN_USE: 'peer-copied',
};

/** Builds the log event for a peer that has become read-only. Monitoring can match on `event` and `code`. */
export function buildFailureEvent(error: RumeurError): LogEvent {
  const isFull = error.code === 'DISK_FULL';
  const next = isFull
    ? 'writes are rejected until space is free (checked every second)'
    : 'writes are rejected while the store is reopened';
  return {
    level: 'error',
    event: EVENTS[error.code] ?? 'replica-crashed',
    message: `this peer is read-only: ${error.message}; ${next}`,
    fields: toLogFields(error),
  };
}

/** @param ms how long the peer was read-only */
export const buildResumedEvent = (error: RumeurError, ms: number): LogEvent => ({
  level: 'warn',
  event: isDiskError(error) ? 'disk-resumed' : 'replica-restarted',
  message: `this peer accepts writes again after ${Math.round(ms / 1000)} seconds`,
  fields: { after: error.code, ms: Math.round(ms) },
});

/** Reports that a failed store could not be closed. The store is reopened anyway. */
export const buildReleaseFailedEvent = (error: RumeurError): LogEvent => ({
  level: 'warn',
  event: 'disk-release-failed',
  message: `could not close the failed store: ${error.message}`,
  fields: toLogFields(error),
});

/**
 * Reports a corrupt store. The corrupt files are kept until this peer has restored the writes that no other
 * peer has.
 */
export const buildCorruptionEvent = (directory: string, error: Error): LogEvent => ({
  level: 'error',
  event: 'store-damaged',
  message: `the store in ${directory} is corrupt: ${error.message}; this peer will create a new store, fetch the data from other peers, and restore the writes that only the old store has`,
  fields: { directory, reason: error.message },
});

/** The result of salvaging a corrupt store. */
export interface SalvageResult {
  /** The number of restored writes that no other peer had. */
  readonly restored: number;
  /** The number of unreadable writes or file sections. Their data is lost unless another peer has it. */
  readonly unreadable: number;
}

export const buildSalvagedEvent = ({ restored, unreadable }: SalvageResult): LogEvent => ({
  level: 'warn',
  event: 'store-salvaged',
  message: `salvaged the corrupt store (restored writes that no other peer had: ${restored}, unreadable sections: ${unreadable})`,
  fields: { restored, unreadable },
});

/** Reports that the store's files were deleted, or lost by the file system. */
export const buildStoreMissingEvent = (directory: string): LogEvent => ({
  level: 'error',
  event: 'store-missing',
  message: `the data in ${directory} is missing; this peer starts empty with a new identity and fetches all data from other peers`,
  fields: { directory },
});

/** @param ms how long the disk operation has been pending */
export const stalledError = (ms: number): RumeurError =>
  new RumeurError('DISK_FAILED', `the disk has not responded for ${Math.round(ms / 1000)} seconds`, {
    hint: 'check the disk. The write may still complete, so read the key before retrying',
  });

/** @param ms how long the disk operation has been pending */
export const buildSlowDiskEvent = (ms: number): LogEvent => ({
  level: 'warn',
  event: 'disk-slow',
  message: `a disk write has been pending for ${Math.round(ms / 1000)} seconds; writes are rejected until it completes`,
  fields: { ms: Math.round(ms) },
});

const toLogFields = (error: RumeurError): Readonly<Record<string, unknown>> => ({
  code: error.code,
  ...(error.hint === undefined ? {} : { hint: error.hint }),
  err: error,
});

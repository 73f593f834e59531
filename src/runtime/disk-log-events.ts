import { type ErrorCode, RumeurError } from '../model/base/errors.js';
import type { LogEvent } from '../replica/core/inputs-and-effects.js';

const EVENTS: Readonly<Partial<Record<ErrorCode, string>>> = {
  DISK_FULL: 'disk-full',
  DISK_FAILED: 'disk-failed',
  IN_USE: 'peer-copied',
};

const isDiskError = ({ code }: RumeurError): boolean => code === 'DISK_FULL' || code === 'DISK_FAILED';

/** What operators read in the log when nothing can be written; `event` and `code` are for their machines. */
export function buildFailureEvent(error: RumeurError): LogEvent {
  const isFull = error.code === 'DISK_FULL';
  const next = isFull
    ? 'writes are refused until there is room, which is looked for each second'
    : 'writes are refused while the store is opened anew';
  return {
    level: 'error',
    event: EVENTS[error.code] ?? 'replica-crashed',
    message: `this peer can only be read: ${error.message}; ${next}`,
    fields: toLogFields(error),
  };
}

/** @param ms how long nothing could be written */
export const buildResumedEvent = (error: RumeurError, ms: number): LogEvent => ({
  level: 'warn',
  event: isDiskError(error) ? 'disk-resumed' : 'replica-restarted',
  message: `this peer can be written again, after ${Math.round(ms / 1000)} seconds`,
  fields: { after: error.code, ms: Math.round(ms) },
});

/** A handle that did not want to be closed; the store is opened anew all the same. */
export const buildReleaseFailedEvent = (error: RumeurError): LogEvent => ({
  level: 'warn',
  event: 'disk-release-failed',
  message: `the store that failed could not be released: ${error.message}`,
  fields: toLogFields(error),
});

/** The files do not hold what was written. Nothing of them is deleted before what nobody else has is back. */
export const buildCorruptionEvent = (directory: string, error: Error): LogEvent => ({
  level: 'error',
  event: 'store-damaged',
  message: `the store in ${directory} is damaged: ${error.message}; this peer begins a new one, fetches what the others have, and puts back what only the old one holds`,
  fields: { directory, reason: error.message },
});

/** The result of salvaging a corrupt store. */
export interface SalvageResult {
  /** Writes that nobody else had. */
  readonly restored: number;
  /** Writes, or places in the files, that could not be read: what was there is lost, unless others have it. */
  readonly unreadable: number;
}

export const buildSalvagedEvent = ({ restored, unreadable }: SalvageResult): LogEvent => ({
  level: 'warn',
  event: 'store-salvaged',
  message: `what nobody else had of the damaged store is back, writes: ${restored}; pieces of it that could not be read: ${unreadable}`,
  fields: { restored, unreadable },
});

/** Somebody removed the files, or the file system lost them. */
export const buildStoreMissingEvent = (directory: string): LogEvent => ({
  level: 'error',
  event: 'store-missing',
  message: `the data that this peer had in ${directory} is gone: it starts empty, as a new one, and fetches all from the others`,
  fields: { directory },
});

/** @param ms how long a write has been on its way */
export const stalledError = (ms: number): RumeurError =>
  new RumeurError('DISK_FAILED', `the disk has not answered for ${Math.round(ms / 1000)} seconds`, {
    hint: 'the write may still get there: read the key before you write it again; look at the disk',
  });

/** @param ms how long a write has been on its way */
export const buildSlowDiskEvent = (ms: number): LogEvent => ({
  level: 'warn',
  event: 'disk-slow',
  message: `the disk has taken ${Math.round(ms / 1000)} seconds over a write and is not done: writes are refused until it is`,
  fields: { ms: Math.round(ms) },
});

const toLogFields = (error: RumeurError): Readonly<Record<string, unknown>> => ({
  code: error.code,
  ...(error.hint === undefined ? {} : { hint: error.hint }),
  err: error,
});

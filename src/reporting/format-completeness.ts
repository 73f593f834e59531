import { formatElapsed } from './format.ts';

/** Formats a time in UTC, rounded down to the second. */
const formatTime = (time: number): string => new Date(time).toISOString().replace(/\.\d+Z$/, 'Z');

/** Formats a `completeUpTo` field for a table. */
export function formatCompleteUpTo(completeUpTo: number | null | undefined): string {
  if (completeUpTo === undefined) return '-';
  return completeUpTo === null ? 'unknown' : formatTime(completeUpTo);
}

/**
 * Says up to when the reporting peer has all writes of a member.
 * @param now the time at the reporting peer
 */
export function describeCompleteness(name: string, completeUpTo: number | null, now?: number): string {
  if (completeUpTo === null) return `it is unknown up to when the writes of ${name} have arrived`;
  const age = now === undefined ? '' : ` (${formatElapsed(now - completeUpTo)} ago)`;
  return `the writes of ${name} have arrived up to ${formatTime(completeUpTo)}${age}`;
}

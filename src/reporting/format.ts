import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from '../model/base/time-units.ts';

const NUMBERS = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const LISTS = new Intl.ListFormat('en-GB');

export const formatNumber = (number: number): string => NUMBERS.format(number);

/** Formats a count with its noun, for example "1 write" or "1,200 writes". */
export const pluralize = (count: number, noun: string): string =>
  `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Formats "a, b and c". Shortens a long list to its first few items. */
export function formatList(names: readonly string[], maxItems = 4): string {
  if (names.length <= maxItems) return LISTS.format(names);
  const shown = names.slice(0, maxItems - 1);
  return LISTS.format([...shown, `${names.length - shown.length} more`]);
}

/** Seconds and minutes count up to this number, because rounding 1.4 minutes to 1 would lose too much. */
const MAX_UNIT_COUNT = 90;

function chooseTimeUnit(ms: number): { readonly unitMs: number; readonly unit: string } {
  if (ms < MAX_UNIT_COUNT * SECOND_MS) return { unitMs: SECOND_MS, unit: 's' };
  if (ms < MAX_UNIT_COUNT * MINUTE_MS) return { unitMs: MINUTE_MS, unit: 'min' };
  if (ms < 2 * DAY_MS) return { unitMs: HOUR_MS, unit: 'h' };
  return { unitMs: DAY_MS, unit: 'days' };
}

/** Formats a duration with at least two significant digits, for example "1.5 h" or "45 s". */
export function formatDuration(ms: number): string {
  if (ms > 0 && Math.round(ms) === 0) return '<1 ms';
  if (ms < SECOND_MS) return `${Math.round(ms)} ms`;
  const { unitMs, unit } = chooseTimeUnit(ms);
  const count = ms / unitMs;
  return `${formatNumber(count < 10 ? count : Math.round(count))} ${unit}`;
}

/** Formats a running time in whole units from 1 s, so that the display changes slowly enough to read. */
export function formatElapsed(ms: number): string {
  const wholeMs = Math.max(1, Math.floor(ms / SECOND_MS)) * SECOND_MS;
  const { unitMs } = chooseTimeUnit(wholeMs);
  return formatDuration(Math.round(wholeMs / unitMs) * unitMs);
}

export function formatSize(bytes: number): string {
  let size = bytes;
  for (const unit of ['B', 'kB', 'MB', 'GB']) {
    if (size < 1000) return `${formatNumber(size)} ${unit}`;
    size /= 1000;
  }
  return `${formatNumber(size)} TB`;
}

export const formatShare = (part: number, total: number): string =>
  `${formatNumber(total === 0 ? 0 : (100 * part) / total)}%`;

/** Matches a control character, a bidirectional control, a zero-width space, or white space at either end. */
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\u200b]|^\s|\s$/gu;

function toUnicodeEscape(character: string): string {
  const hex = character.charCodeAt(0).toString(16);
  return `\\u${hex.padStart(4, '0')}`;
}

/** Replaces each invisible character of a key with its `\uXXXX` escape. */
export const escapeKey = (key: string): string => key.replace(INVISIBLE, toUnicodeEscape);

export const sum = (numbers: readonly number[]): number =>
  numbers.reduce((total, number) => total + number, 0);

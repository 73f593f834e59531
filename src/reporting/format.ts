const NUMBERS = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const LISTS = new Intl.ListFormat('en-GB');

export const formatNumber = (number: number): string => NUMBERS.format(number);

/** Formats a count with its noun, for example "1 write" or "1,200 writes". */
export const pluralize = (count: number, noun: string): string =>
  `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Formats "a, b and c". Shortens a long list to its first few items. */
export const formatList = (names: readonly string[], maxItems = 4): string =>
  LISTS.format(
    names.length > maxItems
      ? [...names.slice(0, maxItems - 1), `${names.length - maxItems + 1} more`]
      : names,
  );

export function formatDuration(ms: number): string {
  if (ms > 0 && ms < 0.5) return '<1 ms';
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 90_000) return `${ms < 10_000 ? formatNumber(ms / 1_000) : Math.round(ms / 1_000)} s`;
  if (ms < 5_400_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : pluralize(Math.round(ms / 86_400_000), 'day');
}

/** Formats an elapsed time in whole seconds, so that the display changes slowly enough to read. */
export const formatElapsed = (ms: number): string =>
  formatDuration(1_000 * Math.max(1, Math.floor(ms / 1_000)));

export function formatSize(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${formatNumber(bytes / 1_000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

/** Escapes invisible and bidirectional control characters in a key. */
export const escapeKey = (key: string): string =>
  key.replace(
    /[\p{Cc}\p{Bidi_Control}\u200b]|^\s|\s$/gu,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

export const sum = (numbers: readonly number[]): number => numbers.reduce((all, one) => all + one, 0);

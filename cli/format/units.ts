import type { BucketInfo } from '../../src/contract/schemas/status.js';

const DURATION_UNITS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Formats a duration with at most its two largest units: `2 d 3 h`, `5 min`, `12 s`. */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const parts: readonly (readonly [number, string])[] = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'min'],
    [seconds % 60, 's'],
  ];
  const first = parts.findIndex(([count]) => count > 0);
  if (first < 0) return '0 s';
  return parts
    .slice(first, first + 2)
    .filter(([count]) => count > 0)
    .map(([count, unit]) => `${count} ${unit}`)
    .join(' ');
}

/** Parses `500ms`, `30s`, `10m`, `2h` or `7d` into milliseconds. Returns `undefined` for invalid input. */
export function parseDuration(text: unknown): number | undefined {
  const [, digits, unit = ''] = /^(\d{1,9})(ms|s|m|h|d)$/.exec(typeof text === 'string' ? text : '') ?? [];
  return digits === undefined ? undefined : Number(digits) * (DURATION_UNITS[unit] ?? NaN);
}

const SIZE_UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size in bytes, for example `28 KiB` or `1.5 GiB`. */
export function formatSize(bytes: number): string {
  const power = bytes < 1024 ? 0 : Math.min(SIZE_UNITS.length - 1, Math.floor(Math.log2(bytes) / 10));
  const scaled = bytes / 1024 ** power;
  const digits = scaled < 10 && power > 0 ? 1 : 0;
  return `${scaled.toFixed(digits)} ${SIZE_UNITS[power] ?? ''}`;
}

/** Formats a bucket's key count, for example "1,200" or "1,200 (3 in conflict)". */
export const formatKeyCount = ({ keys, conflicts }: Partial<BucketInfo>): string =>
  (keys?.toLocaleString('en-US') ?? '-') +
  (conflicts === undefined ? '' : ` (${conflicts.toLocaleString('en-US')} in conflict)`);

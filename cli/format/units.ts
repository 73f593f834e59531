import type { BucketInfo } from '../../src/contract/schemas/status.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from '../../src/model/base/time-units.ts';
import { countsMembers } from '../../src/model/policies/policy.ts';
import { pluralize, formatNumber } from '../../src/reporting/format.ts';

const DURATION_UNITS: Readonly<Record<string, number>> = {
  ms: 1,
  s: SECOND_MS,
  m: MINUTE_MS,
  h: HOUR_MS,
  d: DAY_MS,
};

/** Formats a duration with at most its two largest units: `2 d 3 h`, `5 min`, `12 s`. */
export function formatDuration(ms: number): string {
  const parts: readonly (readonly [count: number, unit: string])[] = [
    [Math.floor(ms / DAY_MS), 'd'],
    [Math.floor((ms % DAY_MS) / HOUR_MS), 'h'],
    [Math.floor((ms % HOUR_MS) / MINUTE_MS), 'min'],
    [Math.floor((ms % MINUTE_MS) / SECOND_MS), 's'],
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
  if (typeof text !== 'string') return undefined;
  const { digits, unit = '' } = /^(?<digits>\d{1,9})(?<unit>ms|s|m|h|d)$/.exec(text)?.groups ?? {};
  const unitMs = DURATION_UNITS[unit];
  return unitMs === undefined ? undefined : Number(digits) * unitMs;
}

const SIZE_UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size in bytes, for example `28 KiB` or `1.5 GiB`. */
export function formatSize(bytes: number): string {
  let power = 0;
  let scaled = bytes;
  while (scaled >= 1024 && power < SIZE_UNITS.length - 1) {
    scaled /= 1024;
    power++;
  }
  const digits = scaled < 10 && power > 0 ? 1 : 0;
  return `${scaled.toFixed(digits)} ${SIZE_UNITS[power] ?? ''}`;
}

/** Formats a bucket's key count, for example "1,200" or "1,200 (3 in conflict)". Sets count their members. */
export function formatKeyCount({ policy, keys, conflicts }: Partial<BucketInfo>): string {
  if (countsMembers(policy) && keys !== undefined) return pluralize(keys, 'member');
  const count = keys === undefined ? '-' : formatNumber(keys);
  if (conflicts === undefined) return count;
  return `${count} (${formatNumber(conflicts)} in conflict)`;
}

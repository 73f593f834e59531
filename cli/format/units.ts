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

/** Parses `500ms`, `30s`, `10m`, `2h` or `7d` into milliseconds. Returns `undefined` for invalid input. */
export function parseDuration(text: unknown): number | undefined {
  if (typeof text !== 'string') return undefined;
  const { digits, unit = '' } = /^(?<digits>\d{1,9})(?<unit>ms|s|m|h|d)$/.exec(text)?.groups ?? {};
  const unitMs = DURATION_UNITS[unit];
  return unitMs === undefined ? undefined : Number(digits) * unitMs;
}

/** Formats a bucket's key count, for example "1,200" or "1,200 (3 in conflict)". Sets count their members. */
export function formatKeyCount({ policy, keys, conflicts }: Partial<BucketInfo>): string {
  if (countsMembers(policy) && keys !== undefined) return pluralize(keys, 'member');
  const count = keys === undefined ? '-' : formatNumber(keys);
  if (conflicts === undefined) return count;
  return `${count} (${formatNumber(conflicts)} in conflict)`;
}

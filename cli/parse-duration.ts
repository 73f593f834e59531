import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from '../src/model/base/time-units.ts';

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

/*
 * Generates the figures of docs/reference/limits.md. A comment before each figure holds its expression, as in
 * `<!--=MAX_LIST-->1,000`. The end of the constant's name selects the unit.
 */
import type { SourceConstants } from './source-constants.ts';

const FIGURE = /<!--=(.+?)-->(?:\d+(?:,\d{3})*(?: (?:bytes|KiB|MiB|ms|s|min|h|days?)\b)?)?/g;

/** The largest unit comes first. */
const BYTE_UNITS = { MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 };
const TIME_UNITS = { days: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 };

function formatInUnit(value: number, units: Record<string, number>): string {
  const [unit = '', size = 1] = Object.entries(units).find(([, each]) => value % each === 0) ?? [];
  const text = `${(value / size).toLocaleString('en-US')} ${unit}`;
  return text === '1 days' ? '1 day' : text;
}

function formatFigure(expression: string, value: number): string {
  if (!Number.isSafeInteger(value)) throw new Error(`expected an integer, but ${expression} is ${value}`);
  if (/bytes$/i.test(expression)) return formatInUnit(value, BYTE_UNITS);
  if (expression.endsWith('_MIB')) return `${value} MiB`;
  if (expression.endsWith('_MS')) return formatInUnit(value, TIME_UNITS);
  return value.toLocaleString('en-US');
}

/** Returns the page with the current value of each figure. */
export function renderFigures(page: string, constants: SourceConstants): string {
  return page.replace(FIGURE, (_figure, expression: string) => {
    const figure = formatFigure(expression, constants.evaluate(expression));
    return `<!--=${expression}-->${figure}`;
  });
}

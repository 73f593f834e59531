import type { ExactNumber } from '../contract/connectors/sink.ts';

const NUMBER = /^-?(?<whole>\d+)(?:\.(?<fraction>\d+))?(?:e(?<exponent>[+-]?\d+))?$/i;
const INTEGER = /^-?\d+$/;

/** A JSON number that a JavaScript number would round. */
export class LongNumber implements ExactNumber {
  /** The JSON text. It is public, so that a deep comparison and a log see it. */
  readonly value: string;
  /** As an own property, it also makes `structuredClone` throw instead of returning a plain object. */
  readonly toJSON = (): string => this.value;

  constructor(text: string) {
    this.value = text;
  }

  toString(): string {
    return this.value;
  }

  valueOf(): number | bigint {
    if (INTEGER.test(this.value)) return BigInt(this.value);
    const nearest = Number(this.value);
    const isInRange = Number.isFinite(nearest) && nearest !== 0;
    if (isInRange) return nearest;
    throw new RangeError(`${this.value} is outside the range of a number: use toString() for its digits`);
  }
}

/** Returns whether the number that was parsed from the JSON text prints as the same value. */
export const isPreserved = (number: number, text: string): boolean =>
  Number.isFinite(number) && normalize(String(number)) === normalize(text);

/** Returns one spelling for each magnitude: the significant digits, and the place of the decimal point. */
function normalize(text: string): string {
  const { whole = '', fraction = '', exponent = '0' } = NUMBER.exec(text)?.groups ?? {};
  const digits = whole + fraction;
  const first = digits.search(/[1-9]/);
  if (first < 0) return '0';
  // A pattern for the trailing zeros would take quadratic time.
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return `0.${digits.slice(first, end)}e${Number(exponent) + whole.length - first}`;
}

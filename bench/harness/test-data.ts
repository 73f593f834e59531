/** The value that all systems write: about 100 bytes of JSON, under a 16-byte key. */
export interface BenchValue {
  readonly id: number;
  readonly name: string;
  readonly version: number;
  /** The write time from `now()`, or 0 if latency is not measured. */
  readonly at: number;
  readonly text: string;
}

/** Two multiplicative hashes make the text of each value look random. */
const FIRST_HASH = { offset: 1, factor: 2654435761 };
const SECOND_HASH = { offset: 7, factor: 2246822519 };

export const buildKey = (prefix: string, index: number): string =>
  `${prefix}-${String(index).padStart(14, '0')}`;

export function buildValue(index: number, at = 0, version = 1): BenchValue {
  const first = hash(index, FIRST_HASH);
  const second = hash(index, SECOND_HASH);
  const name = `user-${String(index).padStart(6, '0')}`;
  return { id: index, name, version, at, text: `${first}${second}${first}${second.slice(2)}` };
}

/** Returns eight hexadecimal digits. */
function hash(index: number, { offset, factor }: typeof FIRST_HASH): string {
  const unsigned = Math.imul(index + offset, factor) >>> 0;
  return unsigned.toString(16).padStart(8, '0');
}

/** Milliseconds on the system's monotonic clock, which all processes of one machine share. */
export const now = (): number => Number(process.hrtime.bigint()) / 1e6;

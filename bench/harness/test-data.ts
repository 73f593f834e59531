/** The value that all systems write: about 100 bytes of JSON, under a 16-byte key. */
export interface BenchValue {
  readonly id: number;
  readonly name: string;
  readonly version: number;
  /** The write time from `now()`, or 0 if latency is not measured. */
  readonly at: number;
  readonly text: string;
}

export const buildKey = (prefix: string, index: number): string =>
  `${prefix}-${String(index).padStart(14, '0')}`;

export function buildValue(index: number, at = 0, version = 1): BenchValue {
  const one = hash(index + 1, 2654435761);
  const two = hash(index + 7, 2246822519);
  const name = `user-${String(index).padStart(6, '0')}`;
  return { id: index, name, version, at, text: `${one}${two}${one}${two.slice(2)}` };
}

const hash = (value: number, factor: number): string =>
  (Math.imul(value, factor) >>> 0).toString(16).padStart(8, '0');

/** Milliseconds on the system's monotonic clock, which all processes of one machine share. */
export const now = (): number => Number(process.hrtime.bigint()) / 1e6;

/** A command to a victim (the peer process under test), sent as one JSON line on its standard input. */
export type VictimCommand =
  /**
   * Performs the writes numbered `from` to `from + count - 1` concurrently. The victim responds when every
   * write has settled or timed out.
   */
  | { readonly do: 'write'; readonly from: number; readonly count: number }
  /** Reads all keys. */
  | { readonly do: 'read' }
  | { readonly do: 'status' }
  /** Closes the peer and exits. */
  | { readonly do: 'close' };

/** The write numbers of a burst, by outcome. */
export interface BurstResult {
  readonly acked: readonly number[];
  /** Rejected writes, with their error codes. */
  readonly refused: readonly (readonly [n: number, code: string])[];
  /** Writes that did not settle within `OPERATION_TIMEOUT_MS`. */
  readonly hung: readonly number[];
}

/** The values read, or the error code. */
export interface Reading {
  readonly values?: readonly (readonly [key: string, n: number])[];
  readonly code?: string;
}

/** A write, read or close counts as hung after this many milliseconds. */
export const OPERATION_TIMEOUT_MS = 7000;

export interface VictimOptions {
  readonly dataDir: string;
  readonly port?: number;
  /**
   * A file to which each acknowledgement and rejection is written immediately, so that it appears in the
   * trace.
   */
  readonly acks?: string;
}

/** Number of distinct keys that a victim writes. */
export const KEYS = 40;
export const buildKey = (n: number): string => `k${n % KEYS}`;

/** Returns the value of write `n`: its number plus padding. Some values span several pages. */
export function buildValue(n: number): string {
  let length = 200;
  if (n % 9 === 0) length = 9000;
  else if (n % 5 === 0) length = 1500;
  return `${n} ${'x'.repeat(length)}`;
}

/** Returns the number of the write that made this value, or NaN if no write did. */
export function parseWriteNumber(value: unknown): number {
  const n = typeof value === 'string' ? Number(value.split(' ', 1)[0]) : NaN;
  return Number.isSafeInteger(n) && value === buildValue(n) ? n : NaN;
}

/**
 * Like `parseWriteNumber`, but parses stored JSON text, which may be corrupt. A `null` text represents a
 * delete.
 */
export function parseStoredWriteNumber(text: string | null | undefined): number {
  if (typeof text !== 'string') return NaN;
  // The number follows the opening quote.
  const n = Number(/^"(\d+) /.exec(text)?.[1]);
  return text === JSON.stringify(buildValue(n)) ? n : NaN;
}

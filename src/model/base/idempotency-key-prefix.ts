/*
 * The key prefix reserved for idempotency records. The browser client loads this file, so the file must not
 * import anything.
 */

/**
 * The key prefix of idempotency records. It consists of two copies of the highest Unicode code point. That
 * code point is a noncharacter, so no real text contains it.
 */
export const RECORD_PREFIX = '\u{10FFFF}\u{10FFFF}';

/** Whether a store key belongs to an idempotency record or to an invalidation rule. */
export const isInternalRecordKey = (key: string): boolean =>
  key.charCodeAt(0) === 0xdbff && key.startsWith(RECORD_PREFIX);

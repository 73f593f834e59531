/*
 * The key prefix and the lifetime of idempotency records. The browser client loads this file, so the file must not
 * import anything.
 */

/** How long an idempotency record is kept, in milliseconds. */
export const RECORD_TTL_MS = 600_000;

/** The first UTF-16 code unit of `RECORD_PREFIX`. Testing it rules out almost every key quickly. */
const PREFIX_FIRST_UNIT = 0xdbff;

/**
 * The key prefix of idempotency records. It consists of two copies of the highest Unicode code point. That
 * code point is a noncharacter, so no real text contains it.
 */
export const RECORD_PREFIX = '\u{10FFFF}\u{10FFFF}';

/** Whether a store key belongs to an idempotency record or to an invalidation rule. */
export const isInternalRecordKey = (key: string): boolean =>
  key.charCodeAt(0) === PREFIX_FIRST_UNIT && key.startsWith(RECORD_PREFIX);

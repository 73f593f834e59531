/** Units of time, in milliseconds. */
export const SECOND_MS = 1000;
export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;
/**
 * The `ttlMs` of an op for which the caller has chosen no duration, and to which no default applies any more. Its
 * value is permanent, unless the op has `expiresAt`.
 */
export const NO_TTL = 0;
/** The maximum TTL: ten years. */
export const MAX_TTL_MS = 10 * 365 * DAY_MS;

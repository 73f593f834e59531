/** The slowest link of the supported range (docs/supported-range.md). */

/** 64 kbit/s. */
const MIN_BYTES_PER_MS = 8;
export const MAX_RTT_MS = 1_000;
/** The time that a value of 1 MiB takes on the slowest link, with a margin. */
export const MAX_VALUE_TRANSFER_MS = 180_000;

/** Returns the time that the slowest link needs for these bytes. */
export const getMaxTransferMs = (bytes: number): number => Math.ceil(bytes / MIN_BYTES_PER_MS);

/** A link is near if its fastest recent round trip is below this time. Writes wait for near holders. */
export const NEAR_RTT_MS = 25;
/** A write waits at most this long for a holder, which is then out of sync. */
export const MAX_VISIBLE_WAIT_MS = 1_000;

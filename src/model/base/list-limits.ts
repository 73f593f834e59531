/**
 * The maximum number of items in a list argument, such as a batch. With its idempotency record, such a batch stays
 * below `MAX_BATCH_WRITES`.
 */
export const MAX_LIST = 25_000;

/** The protocol's limit on checks, and separately on ops. The `txn` operation also limits their sum. */
export const MAX_TRANSACTION_ITEMS = 1000;

export const MAX_TAGS = 1000;
/**
 * The maximum length of the tags of one value, in characters of JSON text. The other half of `MAX_META_LENGTH` is for
 * the causes of the write.
 */
export const MAX_TAGS_LENGTH = 16_384;

/*
 * Builds and parses the store keys of idempotency records.
 *
 * An idempotency record stores the outcome of a write that has an idempotency key. The record is an extra
 * entry in the same bucket, committed together with the write. It replicates like any other entry, but user
 * writes cannot overwrite it. Its key starts with a reserved prefix that sorts after all user keys. See
 * "Idempotency records" in docs/internals/replication.md.
 */
import { digest128, utf8 } from './base/bytes.ts';
import { compareUtf8 } from './base/compare-utf8.ts';
import { findCallerGroup, toGroupedCaller } from './base/fair-share.ts';
import { isInternalRecordKey, RECORD_PREFIX, RECORD_TTL_MS } from './base/idempotency-key-prefix.ts';

export { isInternalRecordKey, RECORD_PREFIX, RECORD_TTL_MS };

const CALLER_LENGTH = 11;
const DIGEST_LENGTH = 22;
const CALLER_END = RECORD_PREFIX.length + CALLER_LENGTH;

/** Separates the caller id from the hashed idempotency key. */
const CALLER_SEPARATOR = '\n';

/** Narrows a key range so that it contains no idempotency records. */
export function excludeIdempotencyRecords<R extends { readonly to?: string }>(range: R): R {
  const endsBeforeRecords = range.to !== undefined && compareUtf8(range.to, RECORD_PREFIX) <= 0;
  return endsBeforeRecords ? range : { ...range, to: RECORD_PREFIX };
}

/** Returns 128 bits of the SHA-256 of a text, in 22 characters. */
export const hashText = (text: string): string => digest128(utf8(text)).toString('base64url');

/**
 * Prefixes a client's idempotency key with the caller id, so that keys of different callers never collide.
 * @param caller an id that is the same on every peer, such as the id of the client's token
 */
export const scopeToCaller = (caller: string, key: string): string =>
  caller + CALLER_SEPARATOR + hashText(JSON.stringify(key));

/**
 * Returns the record id for an idempotency key. All records for that idempotency key are stored under keys
 * that start with this id.
 * @param idempotencyKey the result of `scopeToCaller`, or the unmodified idempotency key if the caller has no
 *   client token
 */
export function toRecordId(idempotencyKey: string): string {
  const separatorAt = idempotencyKey.indexOf(CALLER_SEPARATOR);
  const caller = separatorAt < 0 ? '' : idempotencyKey.slice(0, separatorAt);
  const group = findCallerGroup(caller);
  // Every peer that receives the record must charge it to the caller's group too.
  const hashed = group === undefined ? hashText(caller) : toGroupedCaller(group, hashText(caller));
  const callerHash = hashed.slice(0, CALLER_LENGTH);
  // Hash the idempotency key in its JSON form, because JSON escapes lone surrogates. Plain UTF-8 encoding
  // would turn every lone surrogate into the same character.
  return RECORD_PREFIX + callerHash + hashText(JSON.stringify(idempotencyKey));
}

/** Extracts the record id from the store key of a record. */
export const readRecordId = (key: string): string => key.slice(0, CALLER_END + DIGEST_LENGTH);

/** Extracts the hashed caller id from a record id or from the store key of a record. */
export const readCaller = (key: string): string => key.slice(RECORD_PREFIX.length, CALLER_END);

/**
 * Erasure rules are stored among the records, so they too replicate with their bucket, and stay hidden from
 * readers. No record id contains a colon.
 */
export const RULE_PREFIX = `${RECORD_PREFIX}invalidate:`;

export const isRuleKey = (key: string): boolean => key.startsWith(RULE_PREFIX);

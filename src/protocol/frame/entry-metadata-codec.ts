import { isId } from '../../model/base/ids.ts';
import { isIntervals } from '../../model/base/intervals.ts';
import { MAX_CAUSES } from '../../model/causal-dependencies.ts';
import {
  type EntryMeta,
  formatMeta,
  MAX_DELETED_TOTALS_LENGTH,
  MAX_EARLIER_TOTALS,
  MAX_PINS,
  MAX_META_LENGTH,
} from '../../model/entry-metadata.ts';
import { isStampText } from '../../model/timestamp.ts';
import { malformed } from './layout.ts';

/*
 * The metadata section of a frame is a JSON array with one element for each write: an object, `null` for a
 * write without metadata, or `0` for a write with the same metadata as the previous one.
 */

const SAME_AS_PREVIOUS = 0;

/**
 * The maximum total length of a frame's metadata once `SAME_AS_PREVIOUS` elements are expanded. This limits
 * the cost of verifying the checksums.
 */
const MAX_EXPANDED_LENGTH = 32 * 2 ** 20;

const MAX_HOST_LENGTH = 64;
/** A cause is `[writer id, first, last, time]`, and a version reference is `[stamp, writer id, seq]`. */
const CAUSE_LENGTH = 4;
const VERSION_REF_LENGTH = 3;
const LAYER_LENGTH = 3;
const EARLIER_TOTAL_LENGTH = 3;

/** A validator for each known field. Unknown fields are accepted, so that later versions can add fields. */
const VALIDATORS: Readonly<Record<keyof EntryMeta, (value: unknown) => boolean>> = {
  expiresAt: isPositiveInteger,
  writtenAt: Number.isSafeInteger,
  renewsBatch: (value) => value === true,
  tags: (value) => Array.isArray(value) && value.length > 0 && value.every((tag) => typeof tag === 'string'),
  amends: isVersionRef,
  owner: isOwner,
  follows: isVersionRef,
  ttlStamp: isStampText,
  fromBackup: (value) => value === true,
  causes: (value) => Array.isArray(value) && value.length <= MAX_CAUSES && value.every(isCause),
  deletedTotals: areDeletedTotals,
  earlierTotals: (value) =>
    Array.isArray(value) && value.length <= MAX_EARLIER_TOTALS && value.every(isEarlierTotal),
  isThinned: (value) => value === true,
  pinnedTo: areDotRefs,
  restates: areDotRefs,
  restatedTotal: Number.isSafeInteger,
  deletes: (value) => typeof value === 'string',
  layer: (value) => Array.isArray(value) && value.length === LAYER_LENGTH && value.every(isPositiveInteger),
};
const VALIDATORS_BY_NAME = new Map(Object.entries(VALIDATORS));

/** Returns the metadata section of a frame, or `''` if no write has metadata. */
export function packMetas(metas: readonly (EntryMeta | undefined)[]): string {
  if (metas.every((meta) => meta === undefined)) return '';
  let previous = '';
  const elements = metas.map((meta) => {
    const text = meta === undefined ? 'null' : formatMeta(meta);
    if (text === previous) return SAME_AS_PREVIOUS;
    previous = text;
    return text;
  });
  return `[${elements.join(',')}]`;
}

/**
 * Parses a metadata section. Call `validateMetas` on the result if the frame came from another peer.
 * @throws MalformedMessage if the section is not a JSON array
 */
export function unpackMetas(text: string): (EntryMeta | undefined)[] {
  let previous: EntryMeta | undefined;
  try {
    const elements = JSON.parse(text) as (EntryMeta | null | typeof SAME_AS_PREVIOUS)[];
    return elements.map((element) => {
      if (element !== SAME_AS_PREVIOUS) previous = element ?? undefined;
      return previous;
    });
  } catch {
    throw malformed('metadata that is not a JSON array');
  }
}

/** @throws MalformedMessage if a field has the wrong type or the metadata is too large */
export function validateMetas(metas: readonly (EntryMeta | undefined)[]): void {
  let expanded = 0;
  for (const [i, meta] of metas.entries()) {
    if (meta === undefined) continue;
    const isAlreadyChecked = meta === metas[i - 1];
    if (!isAlreadyChecked && !isValidMeta(meta)) throw malformed('invalid metadata');
    expanded += formatMeta(meta).length;
    if (expanded > MAX_EXPANDED_LENGTH) throw malformed('too much metadata');
  }
}

function isValidMeta(meta: unknown): boolean {
  if (typeof meta !== 'object' || Array.isArray(meta)) return false;
  const fields = meta as Readonly<Record<string, unknown>>;
  for (const name in fields) {
    const isValid = VALIDATORS_BY_NAME.get(name);
    if (isValid && fields[name] !== undefined && !isValid(fields[name])) return false;
  }
  try {
    return formatMeta(fields).length <= MAX_META_LENGTH;
  } catch {
    // JSON.stringify overflows the stack on deeply nested input.
    return false;
  }
}

function isPositiveInteger(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) > 0;
}

function isOwner(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== 2) return false;
  const [host, number] = value as unknown[];
  return typeof host === 'string' && host.length <= MAX_HOST_LENGTH && Number.isSafeInteger(number);
}

function isCause(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== CAUSE_LENGTH) return false;
  const [writerId, lo, hi, time] = value as unknown[];
  return isId(writerId) && isIntervals([lo, hi]) && isPositiveInteger(time);
}

function isVersionRef(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== VERSION_REF_LENGTH) return false;
  const [stamp, writerId, seq] = value as unknown[];
  return isStampText(stamp) && isId(writerId) && isPositiveInteger(seq);
}

function areDeletedTotals(value: unknown): boolean {
  if (!Array.isArray(value) || !value.every(isDeletedTotal)) return false;
  return JSON.stringify(value).length <= MAX_DELETED_TOTALS_LENGTH;
}

function isDeletedTotal(value: unknown): boolean {
  if (!Array.isArray(value)) return false;
  const [writerId, seq, total, ...expiry] = value as unknown[];
  if (expiry.length > 1 || !expiry.every(isPositiveInteger)) return false;
  return isId(writerId) && isPositiveInteger(seq) && Number.isSafeInteger(total);
}

function isEarlierTotal(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== EARLIER_TOTAL_LENGTH) return false;
  const [time, seq, total] = value as unknown[];
  return Number.isSafeInteger(time) && isPositiveInteger(seq) && Number.isSafeInteger(total);
}

function areDotRefs(value: unknown): boolean {
  return Array.isArray(value) && value.length <= MAX_PINS && value.every(isDotRef);
}

function isDotRef(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== 2) return false;
  const [writerId, seq] = value as unknown[];
  return isId(writerId) && isPositiveInteger(seq);
}

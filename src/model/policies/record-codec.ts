/*
 * The stored form of a record: a header line with its times, and then the object as compact JSON. A read only cuts
 * off the header. The times are not in the entry's metadata, because each read would parse that of a whole frame.
 * See "Records" in docs/internals/protocol.md.
 */
import { findClosingQuote, splitJson } from '../base/json-text.ts';
import { tryParseJson } from '../base/is-json.ts';
import type { Entry } from '../entry.ts';
import { buildMeta, type EntryMeta } from '../entry-metadata.ts';
import { hasValue } from '../ttl.ts';
import type { Deletes, Lifetime, RecordContent, RecordState, Register } from './record-state.ts';
import { expandTime, NEVER, type RecordTime, shortenTime, TIME_LENGTH } from './record-time.ts';

/** A record whose fields are not parsed, because most writes change few of them. */
export interface StoredRecord extends Deletes, Lifetime {
  readonly json: string;
  /** The times of the fields in `json`, shortened and separated by commas. */
  readonly fieldTimes: string;
  /** The times of the removed fields, by name as JSON text. */
  readonly removals: ReadonlyMap<string, RecordTime>;
  readonly expiryTime: RecordTime;
  readonly tagsTime: RecordTime;
  /** The TTL and the tags. */
  readonly meta: EntryMeta | undefined;
}

export const HEADER_END = '\n';
/** The removals follow this many words, and may contain spaces themselves. */
const HEADER_WORDS = 9;
const NO_REMOVALS: ReadonlyMap<string, RecordTime> = new Map();
const FIRST_DIGIT = 0x30;
const DIGIT_BITS = 6;
const DIGIT_MASK = 0x3f;
const CHECKSUM_DIGITS = 6;

/** Returns the object of a stored value. It returns a value without a header as it is. */
export const stripHeader = (value: string): string => value.slice(value.indexOf(HEADER_END) + 1);

export function readCreationTime(value: string | null): RecordTime | undefined {
  return value?.includes(HEADER_END) ? value.slice(0, TIME_LENGTH) : undefined;
}

/** Returns the name of a property of compact JSON, as JSON text. */
const readName = (property: string): string => property.slice(0, findClosingQuote(property, 0) + 1);

/** Returns the printable character for 6 bits of a number. */
const toDigit = (bits: number, position: number): number =>
  FIRST_DIGIT + ((bits >>> (DIGIT_BITS * position)) & DIGIT_MASK);

/** Identifies an entry by its checksum and the end of its sequence number, which are both in memory. */
export function toFingerprint({ check, seq }: Entry): string {
  let fingerprint = String.fromCharCode(toDigit(seq, 0), toDigit(seq, 1));
  for (let i = 0; i < CHECKSUM_DIGITS; i++) fingerprint += String.fromCharCode(toDigit(check, i));
  return fingerprint;
}

/** Whether the writer of `value` changed exactly this entry. That spares reading and comparing both. */
export const isBuiltOn = (value: string, entry: Entry): boolean =>
  value.startsWith(toFingerprint(entry), TIME_LENGTH + 1);

/** @param parent the fingerprint of the entry that this record changes, or `''` */
export function formatRecord(record: StoredRecord, parent: string): string {
  const { createdAt, deletedAt, deletedUpTo, removals } = record;
  const words = [
    createdAt,
    parent,
    record.fieldTimes,
    shortenTime(record.expiryTime, createdAt),
    shortenOptional(record.tagsTime, createdAt),
    shortenOptional(deletedAt, createdAt),
    shortenTime(deletedUpTo, deletedAt),
    shortenTime(record.lastCreatedAt, createdAt),
    shortenOptional(record.forgottenUpTo, createdAt),
    removals.size === 0 ? '' : formatRemovals(removals, createdAt),
  ];
  while (words.at(-1) === '') words.pop();
  return words.join(' ') + HEADER_END + record.json;
}

function shortenOptional(time: RecordTime, base: RecordTime): string {
  if (time === NEVER) return '';
  return shortenTime(time, base) || time.slice(-1);
}

const expandOptional = (short: string | undefined, base: RecordTime): RecordTime =>
  short ? expandTime(short, base) : NEVER;

function formatRemovals(removals: StoredRecord['removals'], base: RecordTime): string {
  const properties = Array.from(removals, ([name, time]) => `${name}:"${shortenTime(time, base)}"`);
  return `{${properties.join(',')}}`;
}

function parseRemovals(json: string, base: RecordTime): StoredRecord['removals'] {
  const removals = new Map<string, RecordTime>();
  for (const property of splitJson(json)) {
    const name = readName(property);
    const short = property.slice(name.length + ':"'.length, -1);
    removals.set(name, expandTime(short, base));
  }
  return removals;
}

/** Returns `undefined` for a tombstone, and for a value without a header, such as an idempotency record. */
export function parseRecord({ value, meta }: Entry): StoredRecord | undefined {
  const end = value?.indexOf(HEADER_END) ?? -1;
  if (!value || end < TIME_LENGTH) return undefined;
  const words = value.slice(0, end).split(' ');
  const [createdAt = '', , fieldTimes = '', expiry = '', tags, deleted, upTo = '', last = '', forgotten] =
    words;
  const deletedAt = expandOptional(deleted, createdAt);
  return {
    createdAt,
    lastCreatedAt: expandTime(last, createdAt),
    forgottenUpTo: expandOptional(forgotten, createdAt),
    deletedAt,
    deletedUpTo: expandTime(upTo, deletedAt),
    json: value.slice(end + 1),
    fieldTimes,
    removals:
      words.length > HEADER_WORDS
        ? parseRemovals(words.slice(HEADER_WORDS).join(' '), createdAt)
        : NO_REMOVALS,
    expiryTime: expandTime(expiry, createdAt),
    tagsTime: expandOptional(tags, createdAt),
    meta: buildMeta(meta?.expiresAt, meta?.tags),
  };
}

/** Returns the state of an entry, or `undefined` if it is neither a record nor the tombstone of one. */
export const readState = (entry: Entry): RecordState | undefined =>
  states.getOrInsertComputed(entry, parseState);

/** One arrival compares each entry of a cell with the new one, and merges them before and after. */
const states = new WeakMap<Entry, RecordState | undefined>();

function parseState(entry: Entry): RecordState | undefined {
  if (!hasValue(entry)) return parseDeletes(entry.meta?.deletes);
  const record = parseRecord(entry);
  if (!record) return undefined;
  return { deletedAt: record.deletedAt, deletedUpTo: record.deletedUpTo, content: toContent(record) };
}

function parseDeletes(text: string | undefined): Deletes | undefined {
  if (text === undefined) return undefined;
  const deletedAt = text.slice(0, TIME_LENGTH);
  return { deletedAt, deletedUpTo: expandTime(text.slice(TIME_LENGTH), deletedAt) };
}

/** Returns the metadata of a tombstone. */
export const formatDeletes = ({ deletedAt, deletedUpTo }: Deletes): EntryMeta => ({
  deletes: deletedAt + shortenTime(deletedUpTo, deletedAt),
});

function toContent(record: StoredRecord): RecordContent {
  const { createdAt, lastCreatedAt, forgottenUpTo, meta } = record;
  const fields = new Map<string, Register>();
  const times = record.fieldTimes.split(',');
  for (const [i, property] of splitJson(record.json).entries()) {
    const name = readName(property);
    fields.set(name, { text: property.slice(name.length + 1), time: expandTime(times[i] ?? '', createdAt) });
  }
  for (const [name, time] of record.removals) fields.set(name, { text: null, time });
  const expiry = { text: toRegisterText(meta?.expiresAt), time: record.expiryTime };
  const tags = { text: toRegisterText(meta?.tags), time: record.tagsTime };
  return { createdAt, lastCreatedAt, forgottenUpTo, fields, expiry, tags };
}

export const toRegisterText = (value: unknown): string | null =>
  value === undefined ? null : JSON.stringify(value);

const fromRegister = ({ text }: Register): unknown => (text === null ? undefined : tryParseJson(text));

export const toMeta = ({ expiry, tags }: RecordContent): EntryMeta | undefined =>
  buildMeta(fromRegister(expiry) as number | undefined, fromRegister(tags) as string[] | undefined);

/** A missing time means the creation, so this drops the empty times from the end of `times`. */
export function trimTimes(times: string): string {
  let end = times.length;
  while (times[end - 1] === ',') end--;
  return times.slice(0, end);
}

export function toStoredRecord({ deletedAt, deletedUpTo }: Deletes, content: RecordContent): StoredRecord {
  const { createdAt, lastCreatedAt, forgottenUpTo, expiry, tags } = content;
  const properties: string[] = [];
  const times: string[] = [];
  const removals = new Map<string, RecordTime>();
  for (const [name, { text, time }] of content.fields) {
    if (text !== null) {
      properties.push(`${name}:${text}`);
      times.push(shortenTime(time, createdAt));
    } else if (time > forgottenUpTo) {
      removals.set(name, time);
    }
  }
  return {
    createdAt,
    lastCreatedAt,
    forgottenUpTo,
    deletedAt,
    deletedUpTo,
    json: `{${properties.join(',')}}`,
    fieldTimes: trimTimes(times.join(',')),
    removals,
    expiryTime: expiry.time,
    tagsTime: tags.time,
    meta: toMeta(content),
  };
}

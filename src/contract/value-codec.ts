import { isBinaryText, bytesFromJson, sizeOfBytes } from '../model/base/stored-value.ts';
import { encodeClientJson } from './encode-client-json.ts';
import { encodeValue, type ValueLimits } from './key-value-validation.ts';
import type { StandardSchema } from './types/standard-schema.ts';
import type { RowChange } from './types/watch-and-topic-events.ts';

/** JSON text that is copied into a response unchanged, so that stored numbers keep their precision. */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Converts a stored value for a response. */
function toWireValue(text: string, { raw }: { readonly raw?: boolean } = {}): JsonText | string | Uint8Array {
  if (isBinaryText(text)) return bytesFromJson(text);
  return raw === true ? text : new JsonText(text);
}

/**
 * Converts a stored value for a row in a listing. A binary value is replaced by its size, to keep the listing
 * small.
 */
export const toListedValue = (text: string, options: { readonly raw?: boolean }): object =>
  isBinaryText(text) ? { bytes: sizeOfBytes(text) } : { value: toWireValue(text, options) };

export interface RawOption {
  /** If true, the caller sends and receives values as JSON text. */
  readonly raw?: boolean;
}

/** Converts between a caller's values and the text that is stored. */
export interface ValueCodec {
  /** @throws `VALUE_INVALID`, `TOO_LARGE` */
  encode(value: unknown, limits: ValueLimits, options: RawOption): string;
  decode(text: string, options: RawOption): unknown;
  /** Returns the fields that represent the value in a row of a listing, such as `{ value }`. */
  decodeListed(text: string, options: RawOption): object;
}

/** A schema as the library uses it internally. */
export interface BucketSchema extends StandardSchema {
  /** If present, the bucket's values are their stored text, and this function validates each write. */
  readonly '~stored'?: typeof encodeValue;
}

/** The codec for HTTP clients and plain Socket.IO clients. */
export const WIRE_CODEC: ValueCodec = {
  encode: (value, limits, { raw }) =>
    raw === true ? encodeClientJson(value, limits) : encodeValue(value, limits),
  decode: toWireValue,
  decodeListed: toListedValue,
};

/**
 * The codec for library clients. These clients encode and decode values themselves, so they exchange values
 * in their stored text form. With the option `raw`, a listing has only the size of a binary value.
 */
export const STORED_CODEC: ValueCodec = {
  encode(text, limits) {
    const isBinary = typeof text === 'string' && isBinaryText(text);
    const raw = isBinary ? bytesFromJson(text) : text;
    return encodeClientJson(raw, limits);
  },
  decode: (text) => text,
  decodeListed: (value, options) => (options.raw ? toListedValue(value, options) : { value }),
};

/**
 * Like `renderJson`, but replaces the line breaks that stored values may contain, to produce a single line.
 */
export const renderLine = (value: unknown): string => renderJson(value).replace(/[\r\n]+/g, ' ');

/**
 * Serialises a response as JSON. The response must be plain data built by the peer, in which every user value
 * is a `JsonText` or a `Uint8Array`.
 * @param attached collects the binary values, which are sent as Socket.IO attachments
 */
export function renderJson(value: unknown, attached: Uint8Array[] = []): string {
  if (typeof value === 'string') return quoteString(value);
  if (typeof value === 'boolean') return value ? 'true' : 'false';
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof JsonText) return value.text;
  if (value instanceof Uint8Array) {
    const index = attached.length;
    attached.push(value);
    return `{"_placeholder":true,"num":${index}}`;
  }
  let text = '';
  if (Array.isArray(value)) {
    for (const item of value) {
      if (text !== '') text += ',';
      text += renderJson(item ?? null, attached);
    }
    return `[${text}]`;
  }
  for (const name of Object.keys(value)) {
    const property = (value as Record<string, unknown>)[name];
    if (property === undefined) continue;
    if (text !== '') text += ',';
    text += getLabel(name) + renderJson(property, attached);
  }
  return `{${text}}`;
}

/**
 * Caches quoted property names. The cache size is capped, because peer ids are also used as property names.
 * Without the cap, the cache would grow with every new peer id.
 */
const labels = new Map<string, string>();
const MAX_LABELS = 1000;

function getLabel(name: string): string {
  let label = labels.get(name);
  if (label !== undefined) return label;
  if (labels.size >= MAX_LABELS) labels.clear();
  label = `${JSON.stringify(name)}:`;
  labels.set(name, label);
  return label;
}

/** Matches any character outside printable ASCII, and also the quote (0x22) and the backslash (0x5c). */
const MAY_NEED_ESCAPES = /[^\x20-\x21\x23-\x5b\x5d-\x7e]/;

/** For short strings, the regex test is faster than `JSON.stringify`. */
const quoteString = (text: string): string =>
  MAY_NEED_ESCAPES.test(text) ? JSON.stringify(text) : `"${text}"`;

/**
 * Returns a change as a client receives it.
 * @param formatValue formats a stored value
 */
export function formatChange(
  change: RowChange,
  formatValue: (value: string) => object,
): Record<string, unknown> {
  const { bucket, key, version, timestamp, writtenAt } = change;
  const content = formatChangeContent(change, formatValue);
  if (writtenAt === undefined) return { bucket, key, ...content, version, timestamp };
  return { bucket, key, ...content, version, timestamp, writtenAt };
}

/** Like `formatChange`, with the value as its stored text. */
export const formatStoredChange = (change: RowChange): Record<string, unknown> =>
  formatChange(change, (value) => ({ value }));

/** Returns the fields that describe a change: the set member, the new value, or `deleted`. */
function formatChangeContent(
  { value, siblings, member, expiresAt, tags, ephemeral }: RowChange,
  formatValue: (value: string) => object,
): object {
  if (member) return { member: member.name, added: member.added };
  if (value === null) return ephemeral ? { deleted: true, ephemeral } : { deleted: true };
  const isTaggedOrEphemeral = tags !== undefined || ephemeral === true;
  if (isTaggedOrEphemeral) {
    const fields: Record<string, unknown> = { ...formatValue(value) };
    if (expiresAt !== undefined) fields['expiresAt'] = expiresAt;
    if (tags) fields['tags'] = tags;
    if (ephemeral) fields['ephemeral'] = ephemeral;
    return fields;
  }
  if (expiresAt !== undefined) return { ...formatValue(value), expiresAt };
  return siblings === undefined ? formatValue(value) : { ...formatValue(value), siblings };
}

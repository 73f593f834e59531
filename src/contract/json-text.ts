import { areBytes, bytesFromJson, sizeOfBytes } from './bytes-value.js';
import { checkedText, encodeRaw, encodeValue, type ValueLimits } from './values.js';
import type { RowChange } from './types/events.js';

/** JSON text that goes into an answer as it stands: a stored value reaches whoever asked with every digit. */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** A stored value as it is answered. @throws `INTERNAL` for what is no JSON */
export function toWireValue(
  text: string,
  { raw }: { readonly raw?: boolean } = {},
): JsonText | string | Uint8Array {
  if (areBytes(text)) return bytesFromJson(text);
  return raw === true ? text : new JsonText(checkedText(text));
}

/** The same in a list, where of bytes only their number is told: all of them may be much. */
export const toListedValue = (text: string, options: { readonly raw?: boolean }): object =>
  areBytes(text) ? { bytes: sizeOfBytes(text) } : { value: toWireValue(text, options) };

export interface RawOption {
  /** Values are JSON text. */
  readonly raw?: boolean;
}

/** Converts between a caller's values and the text that is stored. */
export interface ValueCodec {
  /** @throws `VALUE_INVALID`, `VALUE_TOO_LARGE` */
  encode(value: unknown, limits: ValueLimits, options: RawOption): string;
  decode(text: string, options: RawOption): unknown;
  /** Returns the members that represent the value in a row of a list, such as `{ value }`. */
  decodeListed(text: string, options: RawOption): object;
}

/** The codec of HTTP and Socket.IO. */
export const WIRE_CODEC: ValueCodec = {
  encode: (value, limits, { raw }) => (raw === true ? encodeRaw(value, limits) : encodeValue(value, limits)),
  decode: toWireValue,
  decodeListed: toListedValue,
};

/** The codec of the library's facade, which converts values itself. It sends and receives stored text. */
export const STORED_CODEC: ValueCodec = {
  encode: (text, limits) =>
    encodeRaw(typeof text === 'string' && areBytes(text) ? bytesFromJson(text) : text, limits),
  decode: (text) => text,
  decodeListed: (value) => ({ value }),
};

/** The same on one line: a stored value may have several. */
export const renderLine = (value: unknown): string => renderJson(value).replace(/[\r\n]+/g, ' ');

/**
 * JSON text of what we answer: plain data of our own making, in which values are JsonText, or bytes.
 * @param attached takes the bytes, which go beside the text
 */
export function renderJson(value: unknown, attached: Uint8Array[] = []): string {
  if (typeof value === 'string') return quoted(value);
  if (typeof value === 'boolean') return value ? 'true' : 'false';
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof JsonText) return value.text;
  if (value instanceof Uint8Array) return `{"_placeholder":true,"num":${attached.push(value) - 1}}`;
  let text = '';
  if (Array.isArray(value)) {
    for (const item of value) text += `${text === '' ? '' : ','}${renderJson(item ?? null, attached)}`;
    return `[${text}]`;
  }
  for (const name of Object.keys(value)) {
    const member = (value as Record<string, unknown>)[name];
    if (member !== undefined)
      text += `${text === '' ? '' : ','}${getLabel(name)}${renderJson(member, attached)}`;
  }
  return `{${text}}`;
}

/** The names of members are mostly the same few; but ids of peers are among them. */
const labels = new Map<string, string>();
const MAX_LABELS = 1000;

function getLabel(name: string): string {
  let label = labels.get(name);
  if (label !== undefined) return label;
  if (labels.size >= MAX_LABELS) labels.clear();
  labels.set(name, (label = `${JSON.stringify(name)}:`));
  return label;
}

/** Anything but printable ASCII without quotes and backslashes. */
const MAY_NEED_ESCAPES = /[^ !#-[\]-~]/;

/** Most texts are short: it takes longer to call `JSON.stringify` than to look at them. */
const quoted = (text: string): string => (MAY_NEED_ESCAPES.test(text) ? JSON.stringify(text) : `"${text}"`);

/**
 * What a change tells of its key: of sets the member, of everything else the value, or that there is none any more.
 * @param show tells of a stored value
 */
export function formatChangeContent(
  { value, siblings, member, expiresAt, tags }: RowChange,
  show: (value: string) => object,
): object {
  if (member) return { member: member.name, added: member.added };
  if (value === null) return { deleted: true };
  if (tags) return { ...show(value), ...(expiresAt !== undefined && { expiresAt }), tags };
  if (expiresAt !== undefined) return { ...show(value), expiresAt };
  return siblings === undefined ? show(value) : { ...show(value), siblings };
}

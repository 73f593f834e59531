/**
 * JSON that keeps the built-in types of JavaScript. Every JSON array is a pair of a type and its content, so
 * user data cannot be mistaken for a tag.
 *
 * `v8.serialize` does not fit: it ignores `toJSON`, throws for a function, and differs between runtimes.
 */
import { types } from 'node:util';
import { hasToJson } from '../../contract/json-validation.ts';

type TaggedValue =
  | ['undefined']
  | ['json', unknown]
  | ['number' | 'bigint' | 'date' | 'buffer' | 'arrayBuffer', string]
  | ['array' | 'set' | 'map', unknown[]]
  | ['view', { name: string; bytes: string }]
  | ['regExp', { source: string; flags: string }]
  | ['error', { name: string; message: string; fields: unknown }];

const VIEWS: readonly (new (buffer: ArrayBuffer) => ArrayBufferView)[] = [
  Int8Array,
  Int16Array,
  Int32Array,
  BigInt64Array,
  Float32Array,
  Float64Array,
  Uint8Array,
  Uint8ClampedArray,
  Uint16Array,
  Uint32Array,
  BigUint64Array,
  DataView,
];

export const isBinary = (value: unknown): value is ArrayBuffer | ArrayBufferView =>
  ArrayBuffer.isView(value) || value instanceof ArrayBuffer;

/**
 * Prepares a value for `JSON.stringify`. Built-in types survive. As in JSON, functions and symbols are
 * dropped, and an instance of another class becomes the result of its `toJSON`, or a plain object.
 * @throws TypeError for a circular reference
 */
export const tagExactly = (value: unknown): unknown => new Tagger('exact').tag(value, '');

/**
 * Like `tagExactly`, but with the rules of Socket.IO's default parser: JSON, and binary data as a `Buffer`.
 */
export function tagAsJson(value: unknown): unknown {
  if (value === undefined) return undefined;
  const tagger = new Tagger('json');
  const tagged = tagger.tag(value, '');
  return tagger.hasBinary ? tagged : ['json', value];
}

class Tagger {
  hasBinary = false;
  readonly #isExact: boolean;
  /** The objects that contain the current value, each with its key in its parent. */
  readonly #ancestors = new Map<object, string | number>();

  constructor(mode: 'exact' | 'json') {
    this.#isExact = mode === 'exact';
  }

  tag(value: unknown, key: string | number): unknown {
    if (typeof value !== 'object' || value === null) return this.#tagPrimitive(value);
    if (this.#ancestors.has(value)) {
      const path = [...this.#ancestors.values(), key].slice(1).join('.');
      throw new TypeError(`circular reference at ${path}`);
    }
    this.#ancestors.set(value, key);
    // `toJSON` would discard the type of a `Buffer` or a `Date`.
    const isExactDate = this.#isExact && types.isDate(value);
    const keepsType = isExactDate || isBinary(value);
    const content = hasToJson(value) && !keepsType ? value.toJSON() : value;
    const tagged = this.#tagContent(content);
    this.#ancestors.delete(value);
    return tagged;
  }

  #tagPrimitive(value: unknown): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') return undefined;
    if (!this.#isExact) return value;
    if (value === undefined) return ['undefined'];
    if (typeof value === 'bigint') return ['bigint', String(value)];
    if (Object.is(value, -0)) return ['number', '-0'];
    if (typeof value === 'number' && !Number.isFinite(value)) return ['number', String(value)];
    return value;
  }

  #tagContent(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return this.#tagPrimitive(value);
    if (Array.isArray(value)) return ['array', this.#tagItems(value)];
    if (isBinary(value)) return this.#tagBinary(value);
    if (!this.#isExact || value.constructor === Object) return this.#tagFields(value);
    if (types.isDate(value)) return ['date', String(value.getTime())];
    if (types.isSet(value)) return ['set', this.#tagItems(value)];
    if (types.isMap(value)) return ['map', this.#tagItems(value)];
    if (types.isRegExp(value)) return ['regExp', { source: value.source, flags: value.flags }];
    if (types.isBoxedPrimitive(value)) return this.#tagPrimitive(value.valueOf());
    const fields = this.#tagFields(value);
    return value instanceof Error ? ['error', { name: value.name, message: value.message, fields }] : fields;
  }

  #tagItems(items: Iterable<unknown>): unknown[] {
    return [...items].map((item, index) => this.tag(item, index));
  }

  #tagFields(value: object): object {
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, this.tag(field, key)]));
  }

  #tagBinary(value: ArrayBuffer | ArrayBufferView): TaggedValue {
    this.hasBinary = true;
    const view = ArrayBuffer.isView(value) ? value : new Uint8Array(value);
    const bytes = Buffer.from(view.buffer, view.byteOffset, view.byteLength).toString('base64');
    if (!this.#isExact || Buffer.isBuffer(value)) return ['buffer', bytes];
    if (!ArrayBuffer.isView(value)) return ['arrayBuffer', bytes];
    return ['view', { name: (view as Uint8Array)[Symbol.toStringTag], bytes }];
  }
}

/** Decodes a tagged value. It modifies its argument, which must be the result of `JSON.parse`. */
export function removeTags(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return decodeTagged(value as TaggedValue);
  const fields = value as Record<string, unknown>;
  for (const key of Object.keys(fields)) fields[key] = removeTags(fields[key]);
  return fields;
}

function decodeTagged([type, content]: TaggedValue): unknown {
  switch (type) {
    case 'undefined':
    case 'json':
      return content;
    case 'number':
      return Number(content);
    case 'bigint':
      return BigInt(content);
    case 'date':
      return new Date(Number(content));
    case 'buffer':
      return Buffer.from(content, 'base64');
    case 'arrayBuffer':
      return decodeArrayBuffer(content);
    case 'array':
      return content.map(removeTags);
    case 'set':
      return new Set(content.map(removeTags));
    case 'map':
      return new Map(content.map(removeTags) as [unknown, unknown][]);
    case 'regExp':
      return new RegExp(content.source, content.flags);
    case 'view': {
      const View = VIEWS.find(({ name }) => name === content.name) ?? DataView;
      return new View(decodeArrayBuffer(content.bytes));
    }
    case 'error': {
      const name = { value: content.name, writable: true, configurable: true };
      const fields = Object.getOwnPropertyDescriptors(removeTags(content.fields));
      return Object.defineProperties(new Error(content.message), { name, ...fields });
    }
  }
}

/** Copies the bytes, because a small `Buffer` shares its memory with others. */
const decodeArrayBuffer = (base64: string): ArrayBuffer =>
  new Uint8Array(Buffer.from(base64, 'base64')).buffer;

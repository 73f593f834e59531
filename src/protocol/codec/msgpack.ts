import { Encoder } from '@msgpack/msgpack';
import { Buffer, isUtf8 } from 'node:buffer';
import { type Field, MalformedMessage, FieldReader, trimAbsent } from './fields.ts';
import { MAX_DEPTH, MAX_ELEMENTS } from '../limits.ts';
import { MAX_UINT32 } from './encoding-bounds.ts';

/** The first byte of each format, named as in the MessagePack specification. */
const TAG = {
  lastFixint: 0x7f,
  fixarray: 0x90,
  lastFixarray: 0x9f,
  fixstr: 0xa0,
  lastFixstr: 0xbf,
  nil: 0xc0,
  false: 0xc2,
  true: 0xc3,
  bin8: 0xc4,
  bin16: 0xc5,
  bin32: 0xc6,
  uint8: 0xcc,
  uint16: 0xcd,
  uint32: 0xce,
  uint64: 0xcf,
  str8: 0xd9,
  str16: 0xda,
  str32: 0xdb,
  array16: 0xdc,
  array32: 0xdd,
} as const;
const UINT8_BYTES = 1;
const UINT16_BYTES = 2;
const UINT32_BYTES = 4;
const UINT64_BYTES = 8;

const encoder = new Encoder({ useBigInt64: true });

/** Encodes a MessagePack array. */
export const packList = (list: readonly unknown[]): Uint8Array => encoder.encode(list.map(widen));

/** Converts numbers above 32 bits to bigints, because the encoder would write them as floats. */
function widen(item: unknown): unknown {
  if (typeof item === 'number') return item > MAX_UINT32 ? BigInt(item) : item;
  return Array.isArray(item) ? item.map(widen) : item;
}

/**
 * Encodes a value as a MessagePack array.
 * @param before elements that precede the value
 */
export function pack<T>(field: Field<T>, value: T, ...before: readonly unknown[]): Uint8Array {
  const list = [...before];
  field.write(value, list);
  return packList(trimAbsent(list));
}

/**
 * Decodes the subset of MessagePack that peers use: nil, booleans, unsigned integers, valid UTF-8, bytes and
 * arrays. Depth and length are checked before any allocation, because a five-byte header can declare an array
 * of four billion elements.
 */
export class Unpacker {
  readonly #bytes: Buffer;
  #at = 0;
  /** How many more list elements the message may contain. */
  #budget: number;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#budget = Math.min(bytes.length, MAX_ELEMENTS);
  }

  get offset(): number {
    return this.#at;
  }

  /** Reads only the header of a list, and returns its length. */
  enterList(): number {
    const tag = this.#bytes[this.#skip(1)] as number;
    if (tag === TAG.array16) return this.#readUint(UINT16_BYTES);
    if (tag === TAG.array32) return this.#readUint(UINT32_BYTES);
    if (tag >= TAG.fixarray && tag <= TAG.lastFixarray) return tag - TAG.fixarray;
    throw new MalformedMessage('expected a list');
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  /** @param depth the number of enclosing lists */
  next(depth: number): unknown {
    const tag = this.#bytes[this.#skip(1)] as number;
    // The "fix" formats hold their value or length in the tag itself.
    if (tag <= TAG.lastFixint) return tag;
    if (tag >= TAG.fixarray && tag <= TAG.lastFixarray) return this.#readList(tag - TAG.fixarray, depth);
    if (tag >= TAG.fixstr && tag <= TAG.lastFixstr) return this.#readText(tag - TAG.fixstr);
    switch (tag) {
      case TAG.nil:
        return null;
      case TAG.false:
        return false;
      case TAG.true:
        return true;
      case TAG.bin8:
        return this.#readBytes(this.#readUint(UINT8_BYTES));
      case TAG.bin16:
        return this.#readBytes(this.#readUint(UINT16_BYTES));
      case TAG.bin32:
        return this.#readBytes(this.#readUint(UINT32_BYTES));
      case TAG.uint8:
        return this.#readUint(UINT8_BYTES);
      case TAG.uint16:
        return this.#readUint(UINT16_BYTES);
      case TAG.uint32:
        return this.#readUint(UINT32_BYTES);
      case TAG.uint64:
        return this.#bytes.readBigUInt64BE(this.#skip(UINT64_BYTES));
      case TAG.str8:
        return this.#readText(this.#readUint(UINT8_BYTES));
      case TAG.str16:
        return this.#readText(this.#readUint(UINT16_BYTES));
      case TAG.str32:
        return this.#readText(this.#readUint(UINT32_BYTES));
      case TAG.array16:
        return this.#readList(this.#readUint(UINT16_BYTES), depth);
      case TAG.array32:
        return this.#readList(this.#readUint(UINT32_BYTES), depth);
      default:
        throw new MalformedMessage(`unexpected MessagePack type 0x${tag.toString(16)}`);
    }
  }

  /** Advances by `length` bytes, and returns the previous offset. */
  #skip(length: number): number {
    const at = this.#at;
    if (at + length > this.#bytes.length) throw new MalformedMessage('message is truncated');
    this.#at += length;
    return at;
  }

  #readBytes(length: number): Uint8Array {
    const { buffer, byteOffset } = this.#bytes;
    return new Uint8Array(buffer, byteOffset + this.#skip(length), length);
  }

  #readUint(size: number): number {
    return this.#bytes.readUIntBE(this.#skip(size), size);
  }

  #readText(length: number): string {
    const at = this.#skip(length);
    const text = this.#bytes.toString('utf8', at, this.#at);
    // The decoder turns invalid UTF-8 into U+FFFD. Valid text can also contain U+FFFD, so check the bytes.
    if (text.includes('\ufffd') && !isUtf8(this.#bytes.subarray(at, this.#at))) {
      throw new MalformedMessage('string is not valid UTF-8');
    }
    return text;
  }

  #readList(length: number, depth: number): unknown[] {
    this.#budget -= length;
    const isTooDeep = length > 0 && depth >= MAX_DEPTH;
    if (this.#budget < 0 || isTooDeep) {
      throw new MalformedMessage('lists are nested too deeply or have too many elements');
    }
    const list = new Array<unknown>(length);
    for (let i = 0; i < length; i++) list[i] = this.next(depth + 1);
    return list;
  }
}

/**
 * Decodes a MessagePack array from another peer.
 * @throws MalformedMessage
 */
export function unpackList(bytes: Uint8Array): FieldReader {
  const unpacker = new Unpacker(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  const value = unpacker.next(0);
  if (!unpacker.isAtEnd) throw new MalformedMessage('message has trailing bytes');
  return new FieldReader(value);
}

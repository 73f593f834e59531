import { Encoder } from '@msgpack/msgpack';
import { Buffer, isUtf8 } from 'node:buffer';
import { type Field, MalformedMessage, FieldReader, trimAbsent } from './fields.js';
import { MAX_DEPTH, MAX_ELEMENTS } from '../limits.js';

const encoder = new Encoder({ useBigInt64: true });

/** Encodes a MessagePack array. */
export const packList = (list: readonly unknown[]): Uint8Array => encoder.encode(list.map(widen));

/** Converts numbers above 32 bits to bigints, because the encoder would write them as floats. */
function widen(item: unknown): unknown {
  if (typeof item === 'number') return item > 0xffff_ffff ? BigInt(item) : item;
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
class Unpacker {
  readonly #bytes: Buffer;
  #at = 0;
  /** How many more list elements the message may contain. */
  #budget: number;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#budget = Math.min(bytes.length, MAX_ELEMENTS);
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  /** @param depth the number of enclosing lists */
  next(depth: number): unknown {
    const tag = this.#bytes[this.#skip(1)] as number;
    if (tag <= 0x7f) return tag;
    if (tag >= 0x90 && tag <= 0x9f) return this.#readList(tag & 0x0f, depth);
    if (tag >= 0xa0 && tag <= 0xbf) return this.#readText(tag & 0x1f);
    if (tag === 0xc0) return null;
    if (tag === 0xc2 || tag === 0xc3) return tag === 0xc3;
    // In MessagePack, each type has a range of consecutive tags. A tag is followed by a number or a length,
    // which takes one, two, four or eight bytes. The tag's position in its range determines which of these
    // sizes is used.
    if (tag >= 0xc4 && tag <= 0xc6) return this.#readBytes(this.#readUint(2 ** (tag - 0xc4)));
    if (tag >= 0xcc && tag <= 0xce) return this.#readUint(2 ** (tag - 0xcc));
    if (tag === 0xcf) return this.#bytes.readBigUInt64BE(this.#skip(8));
    if (tag >= 0xd9 && tag <= 0xdb) return this.#readText(this.#readUint(2 ** (tag - 0xd9)));
    if (tag === 0xdc || tag === 0xdd) return this.#readList(this.#readUint(2 ** (tag - 0xdb)), depth);
    throw new MalformedMessage(`unexpected MessagePack type 0x${tag.toString(16)}`);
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
    if (this.#budget < 0 || (length > 0 && depth >= MAX_DEPTH)) {
      throw new MalformedMessage('lists are nested too deeply or have too many elements');
    }
    const list: unknown[] = [];
    while (list.length < length) list.push(this.next(depth + 1));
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

import { Buffer } from 'node:buffer';
import { toHex } from './base/bytes.js';
import type { Hash128 } from './entry-hash.js';

/**
 * The order-independent hash of a set: the sum of its members' terms of 128 bits modulo 2^128 (AdHash, Bellare
 * and Micciancio 1997). Several of these change with every write, so that changing one allocates nothing.
 */
export class SetHash {
  /** Four words of 32 bits, the least first. As signed numbers: V8 keeps those without an object for each. */
  #a = 0;
  #b = 0;
  #c = 0;
  #d = 0;

  /** Whether this is what nothing comes to. */
  get isZero(): boolean {
    return this.#a === 0 && this.#b === 0 && this.#c === 0 && this.#d === 0;
  }

  add(hash: Hash128): void {
    this.#addWords(hash[0], hash[1], hash[2], hash[3]);
  }

  /** Adds the two's complement: all bits turned over, and one more. */
  remove(hash: Hash128): void {
    this.#addWords(~hash[0], ~hash[1], ~hash[2], ~hash[3], 1);
  }

  #addWords(a: number, b: number, c: number, d: number, carry = 0): void {
    const sumA = (this.#a >>> 0) + (a >>> 0) + carry;
    const sumB = (this.#b >>> 0) + (b >>> 0) + (sumA > 0xffff_ffff ? 1 : 0);
    const sumC = (this.#c >>> 0) + (c >>> 0) + (sumB > 0xffff_ffff ? 1 : 0);
    const sumD = (this.#d >>> 0) + (d >>> 0) + (sumC > 0xffff_ffff ? 1 : 0);
    this.#a = sumA | 0;
    this.#b = sumB | 0;
    this.#c = sumC | 0;
    this.#d = sumD | 0;
  }

  /** The sum as a term of another one. */
  get words(): Hash128 {
    return [this.#a, this.#b, this.#c, this.#d];
  }

  toBytes(): Uint8Array {
    const bytes = Buffer.alloc(16);
    this.words.forEach((word, i) => bytes.writeInt32LE(word, 4 * i));
    return bytes;
  }

  toText(): string {
    return toHex(this.toBytes());
  }
}

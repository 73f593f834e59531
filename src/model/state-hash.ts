import { Buffer } from 'node:buffer';
import QuickLRU from 'quick-lru';
import { digestToHex, toHex } from './base/bytes.ts';
import { avalanche, fnv1a, rotateLeft } from './base/hashes.ts';
import type { WriterId } from './base/ids.ts';

/*
 * The hash of a bucket is the sum of the hashes of its entries. An entry hash consists of four 32-bit words.
 * Each word is a MurmurHash3 (Appleby, 2010) of the sequence number, checksum and key. The four seeds are the
 * four words of the writer id's hash. docs/internals/protocol.md specifies the layout.
 */

/** Four signed 32-bit words. */
export type Hash128 = readonly [number, number, number, number];

const WORD_BYTES = 4;
const LAST_WORD = 3;
const HASH_BYTES = 16;

/** The result of `hashWrite`. It is reused to avoid an allocation per write. */
const scratch: [number, number, number, number] = [0, 0, 0, 0];

/**
 * The number of writer ids whose hash seeds are cached. The cache is large enough for all writers that are
 * active at the same time, and for the past writers that a replay meets in each bucket.
 */
const MAX_CACHED_SEEDS = 4096;

const seeds = new QuickLRU<WriterId, Hash128>({ maxSize: MAX_CACHED_SEEDS });
/**
 * Caches the hash seeds of the most recently used writer id, because consecutive writes usually have the same
 * writer id.
 */
let last: { readonly writerId: WriterId; readonly seeds: Hash128 } | undefined;

/** Hashes the version, key and checksum of a write. The next call overwrites the returned array. */
export function hashWrite(writerId: WriterId, seq: number, key: string, check: number): Hash128 {
  if (last?.writerId !== writerId) last = { writerId, seeds: getSeeds(writerId) };
  const wordRange = 2 ** 32;
  // `scatter` truncates its argument to a 32-bit integer.
  const seqLow = scatter(seq);
  const seqHigh = scatter(seq / wordRange);
  const content = scatter(check);
  const name = scatter(fnv1a(key));
  for (let i = 0; i <= LAST_WORD; i++) {
    let hash = last.seeds[i] as number;
    hash = mix(hash, seqLow);
    hash = mix(hash, seqHigh);
    hash = mix(hash, content);
    hash = mix(hash, name);
    scratch[i] = finalize(hash);
  }
  return scratch;
}

/** @param hash 16 bytes */
export const readHash128 = (hash: Buffer): Hash128 => [
  hash.readInt32LE(0),
  hash.readInt32LE(WORD_BYTES),
  hash.readInt32LE(2 * WORD_BYTES),
  hash.readInt32LE(LAST_WORD * WORD_BYTES),
];

/** Reused, because allocating a buffer costs more than hashing a writer id. */
const seedBytes = Buffer.alloc(HASH_BYTES);

/** Returns the hash of a writer id as four words. */
function getSeeds(writerId: WriterId): Hash128 {
  const cached = seeds.get(writerId);
  if (cached) return cached;
  seedBytes.write(digestToHex(writerId), 'hex');
  const words = readHash128(seedBytes);
  seeds.set(writerId, words);
  return words;
}

/* The three steps of MurmurHash3. `scatter` does not depend on the seed, so it runs once for all four seeds. */

function scatter(word: number): number {
  const firstFactor = 0xcc9e_2d51;
  const secondFactor = 0x1b87_3593;
  const rotation = 15;
  const rotated = rotateLeft(Math.imul(word, firstFactor), rotation);
  return Math.imul(rotated, secondFactor);
}

function mix(hash: number, scattered: number): number {
  const rotation = 13;
  const factor = 5;
  const addend = 0xe654_6b64;
  const rotated = rotateLeft(hash ^ scattered, rotation);
  return (Math.imul(rotated, factor) + addend) | 0;
}

/** Finishes the hash of 16 bytes. */
function finalize(mixed: number): number {
  const inputBytes = 16;
  return avalanche(mixed ^ inputBytes);
}

/** Returns the carry out of a sum of unsigned 32-bit words. */
function getCarry(sum: number): number {
  const maxWord = 0xffff_ffff;
  return sum > maxWord ? 1 : 0;
}

/**
 * An order-independent hash of a set: the sum of its elements' 128-bit hashes modulo 2^128 (AdHash, Bellare
 * and Micciancio 1997). The methods avoid allocations, because every write updates several of these hashes.
 */
export class SetHash {
  /** Four 32-bit words, least significant first. They are signed so that V8 stores them unboxed. */
  #a = 0;
  #b = 0;
  #c = 0;
  #d = 0;

  /** Whether this is the hash of the empty set. */
  get isZero(): boolean {
    return this.#a === 0 && this.#b === 0 && this.#c === 0 && this.#d === 0;
  }

  add(hash: Hash128): void {
    this.#addWords(hash[0], hash[1], hash[2], hash[LAST_WORD]);
  }

  /**
   * Removes an element by subtracting its hash from the sum. The subtraction adds the two's complement of the
   * hash.
   */
  remove(hash: Hash128): void {
    const carry = 1;
    this.#addWords(~hash[0], ~hash[1], ~hash[2], ~hash[LAST_WORD], carry);
  }

  update(by: 1 | -1, hash: Hash128): void {
    if (by > 0) this.add(hash);
    else this.remove(hash);
  }

  #addWords(a: number, b: number, c: number, d: number, carry = 0): void {
    // `>>> 0` reads a word as unsigned, and `| 0` keeps the low 32 bits of a sum.
    const sumA = (this.#a >>> 0) + (a >>> 0) + carry;
    const sumB = (this.#b >>> 0) + (b >>> 0) + getCarry(sumA);
    const sumC = (this.#c >>> 0) + (c >>> 0) + getCarry(sumB);
    const sumD = (this.#d >>> 0) + (d >>> 0) + getCarry(sumC);
    this.#a = sumA | 0;
    this.#b = sumB | 0;
    this.#c = sumC | 0;
    this.#d = sumD | 0;
  }

  /** The current 128-bit sum as four words, so that it can be added to another `SetHash`. */
  get words(): Hash128 {
    return [this.#a, this.#b, this.#c, this.#d];
  }

  toBytes(): Uint8Array {
    const bytes = Buffer.alloc(HASH_BYTES);
    this.words.forEach((word, i) => bytes.writeInt32LE(word, WORD_BYTES * i));
    return bytes;
  }

  toText(): string {
    return toHex(this.toBytes());
  }
}

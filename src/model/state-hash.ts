import { Buffer } from 'node:buffer';
import QuickLRU from 'quick-lru';
import { digest128, utf8, toHex } from './base/bytes.js';
import type { WriterId } from './base/ids.js';

/*
 * The hash of a bucket is the sum of the hashes of its entries. An entry hash consists of four 32-bit words.
 * Each word is a MurmurHash3 (Appleby, 2010) of the sequence number, checksum and key. The four seeds are the
 * four words of the writer id's hash. docs/internals/protocol.md specifies the layout.
 */

/** Four signed 32-bit words. */
export type Hash128 = readonly [number, number, number, number];

/** The result of `hashWrite`. It is reused to avoid an allocation per write. */
const scratch: [number, number, number, number] = [0, 0, 0, 0];

/**
 * The number of writer ids whose hash seeds are cached. The cache is large enough for all writers that are
 * active at the same time.
 */
const MAX_CACHED_SEEDS = 1024;

const seeds = new QuickLRU<WriterId, Hash128>({ maxSize: MAX_CACHED_SEEDS });
/**
 * Caches the hash seeds of the most recently used writer id, because consecutive writes usually have the same
 * writer id.
 */
let last: { readonly writerId: WriterId; readonly seeds: Hash128 } | undefined;

/** Hashes the version, key and checksum of a write. The next call overwrites the returned array. */
export function hashWrite(writerId: WriterId, seq: number, key: string, check: number): Hash128 {
  if (last?.writerId !== writerId) last = { writerId, seeds: getSeeds(writerId) };
  const low = scatter(seq);
  const high = scatter(seq / 2 ** 32);
  const content = scatter(check);
  const name = scatter(hashKey(key));
  for (let i = 0; i < 4; i++) {
    scratch[i] = finalize(mix(mix(mix(mix(last.seeds[i] as number, low), high), content), name));
  }
  return scratch;
}

/** @param hash 16 bytes */
export const readHash128 = (hash: Buffer): Hash128 => [
  hash.readInt32LE(0),
  hash.readInt32LE(4),
  hash.readInt32LE(8),
  hash.readInt32LE(12),
];

/** Returns the hash of a writer id as four words. */
function getSeeds(writerId: WriterId): Hash128 {
  let known = seeds.get(writerId);
  if (!known) {
    known = readHash128(digest128(utf8(writerId)));
    seeds.set(writerId, known);
  }
  return known;
}

/** FNV-1a over the UTF-16 code units of a key. */
function hashKey(key: string): number {
  let hash = 0x811c_9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x0100_0193);
  return hash;
}

/* The three steps of MurmurHash3. `scatter` does not depend on the seed, so it runs once for all four seeds. */

function scatter(word: number): number {
  const product = Math.imul(word, 0xcc9e_2d51);
  return Math.imul((product << 15) | (product >>> 17), 0x1b87_3593);
}

function mix(hash: number, scattered: number): number {
  const mixed = hash ^ scattered;
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe654_6b64) | 0;
}

/** Finishes the hash of 16 bytes. */
function finalize(mixed: number): number {
  let hash = mixed ^ 16;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return hash ^ (hash >>> 16);
}

/**
 * An order-independent hash of a set: the sum of its members' 128-bit hashes modulo 2^128 (AdHash, Bellare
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
    this.#addWords(hash[0], hash[1], hash[2], hash[3]);
  }

  /**
   * Removes a member by subtracting its hash from the sum. The subtraction adds the two's complement of the
   * hash.
   */
  remove(hash: Hash128): void {
    this.#addWords(~hash[0], ~hash[1], ~hash[2], ~hash[3], 1);
  }

  update(by: 1 | -1, hash: Hash128): void {
    if (by > 0) this.add(hash);
    else this.remove(hash);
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

  /** The current 128-bit sum as four words, so that it can be added to another `SetHash`. */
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

import type { Buffer } from 'node:buffer';
import { digest128, utf8 } from './base/bytes.js';
import type { OriginId } from './base/ids.js';
import { LruMap } from './base/lru-map.js';
import type { Entry } from './entry.js';

/*
 * What an entry adds to the hash of its bucket, in four words: MurmurHash3 (Appleby, 2010; the one of 32 bits) of its seq,
 * its check and its key, with the words of its origin's hash as seeds. docs/PROTOCOL.md, "State hashes", has the layout.
 */

/** Four words of 32 bits, as signed numbers. */
export type Hash128 = readonly [number, number, number, number];

/** The last one asked for: a list for each write would be much garbage. */
const scratch: [number, number, number, number] = [0, 0, 0, 0];

/** Origins whose seeds are kept: as many as write at a time. */
const MAX_CACHED_SEEDS = 1024;

const seeds = new LruMap<OriginId, Hash128>(MAX_CACHED_SEEDS);
/** Writes of one origin come one after the other. */
let last: { readonly origin: OriginId; readonly seeds: Hash128 } | undefined;

/** What an entry adds: made of its dot, and of all that a dot which was used twice may name. It is good until the next call. */
export function hashEntry({
  key,
  origin,
  seq,
  check,
}: Pick<Entry, 'key' | 'origin' | 'seq' | 'check'>): Hash128 {
  if (last?.origin !== origin) last = { origin, seeds: getSeeds(origin) };
  const hash = hashKey(key);
  for (let i = 0; i < 4; i++) scratch[i] = mix(last.seeds[i] as number, seq, check, hash);
  return scratch;
}

/** @param hash 16 bytes */
export const readHash128 = (hash: Buffer): Hash128 => [
  hash.readInt32LE(0),
  hash.readInt32LE(4),
  hash.readInt32LE(8),
  hash.readInt32LE(12),
];

/** The words of the hash of an origin's name. */
function getSeeds(origin: OriginId): Hash128 {
  let known = seeds.get(origin);
  if (!known) {
    known = readHash128(digest128(utf8(origin)));
    seeds.set(origin, known);
  }
  return known;
}

/** FNV-1a over the UTF-16 code units of a key. */
function hashKey(key: string): number {
  let hash = 0x811c_9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x0100_0193);
  return hash;
}

/** MurmurHash3 of four words, of which `seq` gives the first two, the lower one first. */
function mix(seed: number, seq: number, check: number, keyHash: number): number {
  let hash = mixWord(seed, seq);
  hash = mixWord(hash, seq / 2 ** 32);
  hash = mixWord(hash, check);
  hash = mixWord(hash, keyHash) ^ 16;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return hash ^ (hash >>> 16);
}

function mixWord(hash: number, word: number): number {
  const scattered = Math.imul(word, 0xcc9e_2d51);
  const mixed = hash ^ Math.imul((scattered << 15) | (scattered >>> 17), 0x1b87_3593);
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe654_6b64) | 0;
}

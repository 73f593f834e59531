import { getOrMake } from '../../model/base/get-or-make.js';
import type { OriginId } from '../../model/base/ids.js';
import type { Entry } from '../../model/entry.js';
import { termOf } from '../../model/entry-hash.js';
import { Fingerprint } from '../../model/set-hash.js';
import { blockOf, RANGE_SHIFTS, type RangeLevel } from '../../protocol/ranges.js';
import { TtlHash } from './ttl-hash.js';

/** The sum of the live entries whose dots lie in one block. */
export interface BlockSum {
  readonly index: number;
  /** 16 bytes, as `Fingerprint.toBytes`. */
  readonly sum: Uint8Array;
}

/** Sums of the finest blocks, by index, in those of the coarsest. */
type Blocks = Map<number, Map<number, Fingerprint>>;

/**
 * The sum of a bucket's live entries, and those of blocks of their dots, by which peers find out where they differ. Only the
 * finest blocks are kept: coarser ones are added up when somebody asks.
 */
export class Sums {
  readonly total = new Fingerprint();
  /** Values with a TTL are hashed separately. */
  readonly ttl = new TtlHash();
  readonly #origins = new Map<OriginId, Blocks>();
  /** The block that was changed last: writes mostly follow each other. */
  #last: { readonly origin: OriginId; readonly index: number; readonly sum: Fingerprint } | undefined;

  add(entry: Entry): void {
    const term = termOf(entry);
    this.total.add(term);
    this.#blockAt(entry).add(term);
  }

  remove(entry: Entry): void {
    const term = termOf(entry);
    this.total.remove(term);
    const block = this.#blockAt(entry);
    block.remove(term);
    if (!block.isZero) return;
    this.#last = undefined;
    const fine = this.#origins.get(entry.origin)?.get(blockOf(entry.seq, 2));
    fine?.delete(blockOf(entry.seq, 0));
    if (fine?.size === 0) this.#origins.get(entry.origin)?.delete(blockOf(entry.seq, 2));
  }

  #blockAt({ origin, seq }: Entry): Fingerprint {
    const index = blockOf(seq, 0);
    if (this.#last?.index === index && this.#last.origin === origin) return this.#last.sum;
    const fine = getOrMake(getOrMake(this.#origins, origin, noBlocks), blockOf(seq, 2), noSums);
    this.#last = { origin, index, sum: getOrMake(fine, index, nothing) };
    return this.#last.sum;
  }

  /** The blocks of an origin with from <= index <= to that hold live entries, rising by index. */
  *blocks(
    origin: OriginId,
    level: RangeLevel,
    from: number,
    to: number,
  ): Generator<BlockSum, undefined, undefined> {
    const all = this.#origins.get(origin);
    if (!all) return undefined;
    const [first, last] = [from, to].map((index) => Math.floor(index * sizeIn(level, 2)));
    const coarse = [...all.keys()].filter((index) => index >= (first as number) && index <= (last as number));
    for (const index of coarse.sort(rising)) {
      const sums = new Map<number, Fingerprint>();
      for (const [fine, sum] of all.get(index) ?? []) {
        const block = Math.floor(fine * sizeIn(0, level));
        if (block >= from && block <= to) getOrMake(sums, block, nothing).add(sum.term);
      }
      for (const block of [...sums.keys()].sort(rising))
        yield { index: block, sum: (sums.get(block) as Fingerprint).toBytes() };
    }
    return undefined;
  }
}

const noBlocks = (): Blocks => new Map();
const noSums = (): Map<number, Fingerprint> => new Map();
const nothing = (): Fingerprint => new Fingerprint();

/** How much of a block of the coarser level one of the finer takes. */
const sizeIn = (finer: RangeLevel, coarser: RangeLevel): number =>
  2 ** (RANGE_SHIFTS[finer] - RANGE_SHIFTS[coarser]);

const rising = (a: number, b: number): number => a - b;

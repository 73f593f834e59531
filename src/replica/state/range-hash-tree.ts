import { getOrCreate } from '../../model/base/collections.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { type Hash128, SetHash } from '../../model/state-hash.ts';
import { getBlockIndex, RANGE_SHIFTS, type RangeLevel } from '../../protocol/hash-tree-blocks.ts';
import { TtlHash } from './ttl-hash.ts';

const FINEST: RangeLevel = 0;
const COARSEST: RangeLevel = 2;

/** The hash of the permanent values whose dots (write ids) belong to one block. */
export interface BlockHash {
  readonly index: number;
  /** The 16-byte hash, in the format of `SetHash.toBytes`. */
  readonly sum: Uint8Array;
}

/**
 * The hashes of the smallest blocks. The outer key is the index of the enclosing top-level block, and the
 * inner key is the index of the small block itself.
 */
type Blocks = Map<number, Map<number, SetHash>>;

/** The only block of a writer. Most past writers have at most one, and two maps would triple their memory. */
interface OnlyBlock {
  readonly index: number;
  readonly sum: SetHash;
}

/**
 * A Merkle-style tree over a bucket's permanent values. It holds one hash for the whole bucket, and one hash for
 * each block of consecutive dots (write ids). Repair compares the block hashes to locate differences.
 *
 * Only the hashes of the smallest blocks are stored. The hash of a larger block is computed on demand, as the
 * sum of the hashes of the blocks that it contains.
 */
export class RangeHashTree {
  readonly total = new SetHash();
  /** Values with a TTL are hashed separately. */
  readonly ttl = new TtlHash();
  readonly #writerIds = new Map<WriterId, Blocks | OnlyBlock>();
  /** Caches the block of the last added entry, because most writes have consecutive sequence numbers. */
  #last: { readonly writerId: WriterId; readonly index: number; readonly sum: SetHash } | undefined;

  /** Adds or removes the hash of one permanent value. */
  update(by: 1 | -1, writerId: WriterId, seq: number, hash: Hash128): void {
    // An overwrite removes an old entry, whose block must not replace the cached one.
    const block = by > 0 ? this.#getCachedBlock(writerId, seq) : this.#findOrAddBlock(writerId, seq);
    this.total.update(by, hash);
    block.update(by, hash);
    if (by > 0 || !block.isZero) return;
    // The block has become empty.
    if (this.#last?.sum === block) this.#last = undefined;
    const blocks = this.#writerIds.get(writerId);
    if (!(blocks instanceof Map)) {
      this.#writerIds.delete(writerId);
      return;
    }
    const coarseIndex = getBlockIndex(seq, COARSEST);
    const fine = blocks.get(coarseIndex);
    if (!fine) return;
    fine.delete(getBlockIndex(seq, FINEST));
    if (fine.size === 0) blocks.delete(coarseIndex);
    if (blocks.size === 0) this.#writerIds.delete(writerId);
  }

  #getCachedBlock(writerId: WriterId, seq: number): SetHash {
    const index = getBlockIndex(seq, FINEST);
    if (this.#last?.index === index && this.#last.writerId === writerId) return this.#last.sum;
    this.#last = { writerId, index, sum: this.#findOrAddBlock(writerId, seq) };
    return this.#last.sum;
  }

  #findOrAddBlock(writerId: WriterId, seq: number): SetHash {
    const index = getBlockIndex(seq, FINEST);
    const stored = this.#writerIds.get(writerId);
    if (!stored) {
      const sum = new SetHash();
      this.#writerIds.set(writerId, { index, sum });
      return sum;
    }
    if ('index' in stored && stored.index === index) return stored.sum;
    const blocks = toBlocks(stored);
    if (blocks !== stored) this.#writerIds.set(writerId, blocks);
    const fine = getOrCreate(blocks, getBlockIndex(seq, COARSEST), createHashes);
    return getOrCreate(fine, index, createHash);
  }

  /**
   * Yields the blocks of one writer that contain permanent values, in ascending order from index `from` to index
   * `to` inclusive.
   */
  *blocks(
    writerId: WriterId,
    level: RangeLevel,
    from: number,
    to: number,
  ): Generator<BlockHash, undefined, undefined> {
    const stored = this.#writerIds.get(writerId);
    if (!stored) return undefined;
    const all = toBlocks(stored);
    const first = toEnclosingIndex(from, level, COARSEST);
    const last = toEnclosingIndex(to, level, COARSEST);
    const coarse = [...all.keys()].filter((index) => index >= first && index <= last);
    for (const index of coarse.sort(ascending)) {
      const sums = new Map<number, SetHash>();
      for (const [fine, sum] of all.get(index) ?? []) {
        const block = toEnclosingIndex(fine, FINEST, level);
        if (block >= from && block <= to) getOrCreate(sums, block, createHash).add(sum.words);
      }
      for (const block of [...sums.keys()].sort(ascending)) {
        yield { index: block, sum: (sums.get(block) as SetHash).toBytes() };
      }
    }
    return undefined;
  }
}

function toBlocks(stored: Blocks | OnlyBlock): Blocks {
  if (stored instanceof Map) return stored;
  const fine = new Map([[stored.index, stored.sum]]);
  return new Map([[toEnclosingIndex(stored.index, FINEST, COARSEST), fine]]);
}

const createHashes = (): Map<number, SetHash> => new Map();
const createHash = (): SetHash => new SetHash();

/** Returns the index of the block at level `coarser` that contains a block at level `finer`. */
function toEnclosingIndex(index: number, finer: RangeLevel, coarser: RangeLevel): number {
  const blocksPerEnclosing = 2 ** (RANGE_SHIFTS[coarser] - RANGE_SHIFTS[finer]);
  return Math.floor(index / blocksPerEnclosing);
}

const ascending = (a: number, b: number): number => a - b;

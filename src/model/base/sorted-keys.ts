import { compareUtf8 } from './compare-utf8.ts';
import { lowerBound } from './collections.ts';
import { toKeyBounds, type KeyBounds, type IndexRange } from './key-range.ts';

const MAX_BLOCK_KEYS = 512;
/** Up to this many new keys, a search for each is faster than sorting their block. */
const MAX_SEARCHED_KEYS = 32;

/** One scan finds at most this many new blocks of one kind, so that it does not block the event loop. */
const MAX_FOUND_BLOCKS = 32;

/** The faster native comparison gives UTF-8 order if one of two keys has no code unit from U+D800 on. */
const isNativelyOrdered = (key: string): boolean => !/[\ud800-\uffff]/.test(key);

interface Block {
  /** The lower bound of the keys in this block. */
  readonly from: string;
  /** In order. */
  readonly keys: string[];
  /** The keys that were added since the block was last sorted. */
  added: string[];
  /** Set once a scan has found that all keys of the block are of this kind. */
  kind: KeyKind | undefined;
}

/** What a `plain` key is depends on the caller. A key that changes its kind needs `markChanged`. */
type KeyKind = 'deleted' | 'plain';

/** Lets a scan omit whole blocks, which later scans skip at once. */
export type KeyTests = Partial<Record<KeyKind, (key: string) => boolean>>;
type BlockTest = (block: Block) => boolean;

/**
 * A set of keys, ordered by their UTF-8 bytes and stored in blocks. An insert just appends the key to
 * the right block. Each block is sorted lazily, when it is read or split.
 */
export class SortedKeys {
  readonly #blocks: Block[] = [{ from: '', keys: [], added: [], kind: undefined }];
  /** Caches the last block found, because consecutive keys often share a block. */
  #cachedIndex = 0;
  size = 0;

  /** Adds a key, which must not be in the set already. */
  add(key: string): void {
    const at = this.#findBlock(key);
    const block = this.#blocks[at] as Block;
    this.size++;
    block.added.push(key);
    block.kind = undefined;
    if (countKeys(block) > MAX_BLOCK_KEYS) this.#split(at);
  }

  /** Like `add`, but slower, for a key that may be in the set already. Returns whether it was new. */
  insert(key: string): boolean {
    const at = this.#findBlock(key);
    const keys = sortBlock(this.#blocks[at] as Block);
    const index = findFirstAtLeast(keys, key);
    if (keys[index] === key) return false;
    keys.splice(index, 0, key);
    this.size++;
    this.markChanged(key);
    if (keys.length > MAX_BLOCK_KEYS) this.#split(at);
    return true;
  }

  /** Moves the upper half of a block's keys to a new block. */
  #split(at: number): void {
    const block = this.#blocks[at] as Block;
    const keys = sortBlock(block).splice(MAX_BLOCK_KEYS / 2);
    this.#blocks.splice(at + 1, 0, { from: keys[0] as string, keys, added: [], kind: undefined });
  }

  /** Returns whether the key was in the set. */
  remove(key: string): boolean {
    const at = this.#findBlock(key);
    const keys = sortBlock(this.#blocks[at] as Block);
    const index = findFirstAtLeast(keys, key);
    if (keys[index] !== key) return false;
    keys.splice(index, 1);
    this.size--;
    if (keys.length === 0 && at > 0) this.#blocks.splice(at, 1);
    return true;
  }

  /** Call it when a key may have stopped being deleted or plain. */
  markChanged(key: string): void {
    const block = this.#blocks[this.#findBlock(key)] as Block;
    block.kind = undefined;
  }

  /**
   * Yields the keys of a range, and reports the plain keys that it omits to `range.onPlainKeys`. The caller must
   * not add or remove keys while iterating.
   */
  *within(range: IndexRange, tests: KeyTests = {}): Generator<string, undefined, undefined> {
    const { lower, isBeyond } = toKeyBounds(range);
    const maySkip = createBlockTest('deleted', tests);
    const isPlain = createBlockTest('plain', tests);
    if (range.reverse === true) return yield* this.#descend(lower, isBeyond, maySkip);
    const first = this.#findBlock(lower);
    for (let at = first; at < this.#blocks.length; at++) {
      const block = this.#blocks[at] as Block;
      // A short scan stays in its first block, and must not pay for a test of all its keys.
      if (at > first && isBeyond(block.from)) return undefined;
      if (at > first && maySkip?.(block)) continue;
      const keys = sortBlock(block);
      const hasEnd = isBeyond(keys.at(-1) ?? '');
      if (at > first && !hasEnd && isPlain?.(block)) {
        range.onPlainKeys?.(keys.length);
        continue;
      }
      for (let i = at > first ? 0 : findFirstAtLeast(keys, lower); i < keys.length; i++) {
        const key = keys[i] as string;
        if (hasEnd && isBeyond(key)) return undefined;
        if (key !== range.after) yield key;
      }
    }
    return undefined;
  }

  *#descend(
    lower: string,
    isBeyond: KeyBounds['isBeyond'],
    maySkip: BlockTest | undefined,
  ): Generator<string, undefined, undefined> {
    const startsBeyondRange = (at: number): boolean => isBeyond((this.#blocks[at] as Block).from);
    const end = lowerBound(this.#blocks.length, startsBeyondRange);
    for (let at = end - 1; at >= 0; at--) {
      const block = this.#blocks[at] as Block;
      const isInnerBlock = at < end - 1 && compareUtf8(block.from, lower) >= 0;
      if (isInnerBlock && maySkip?.(block)) continue;
      for (const key of sortBlock(block).toReversed()) {
        if (compareUtf8(key, lower) < 0) return undefined;
        if (!isBeyond(key)) yield key;
      }
    }
    return undefined;
  }

  /** Returns the index of the last block whose lower bound is at most `key`. */
  #findBlock(key: string): number {
    const isNative = isNativelyOrdered(key);
    const startsAfterKey = (at: number): boolean => {
      const block = this.#blocks[at];
      if (!block) return true;
      return isNative ? block.from > key : compareUtf8(block.from, key) > 0;
    };
    const isInCachedBlock = !startsAfterKey(this.#cachedIndex) && startsAfterKey(this.#cachedIndex + 1);
    if (!isInCachedBlock) {
      this.#cachedIndex = lowerBound(this.#blocks.length, startsAfterKey) - 1;
    }
    return this.#cachedIndex;
  }
}

/** Returns a test for one scan, which also marks the blocks that pass it. */
function createBlockTest(kind: KeyKind, tests: KeyTests): BlockTest | undefined {
  const isOfKind = tests[kind];
  if (!isOfKind) return undefined;
  let found = 0;
  return (block) => {
    const mayTest = block.kind === undefined && found < MAX_FOUND_BLOCKS;
    if (mayTest && sortBlock(block).every(isOfKind)) {
      block.kind = kind;
      found++;
    }
    return block.kind === kind;
  };
}

function findFirstAtLeast(sorted: readonly string[], key: string): number {
  if (isNativelyOrdered(key)) return lowerBound(sorted.length, (i) => (sorted[i] as string) >= key);
  return lowerBound(sorted.length, (i) => compareUtf8(sorted[i] as string, key) >= 0);
}

const countKeys = ({ keys, added }: Block): number => keys.length + added.length;

function sortBlock(block: Block): string[] {
  const { keys, added } = block;
  if (added.length === 0) return keys;
  block.added = [];
  if (added.length <= MAX_SEARCHED_KEYS) {
    for (const key of added) keys.splice(findFirstAtLeast(keys, key), 0, key);
    return keys;
  }
  keys.push(...added);
  return keys.every(isNativelyOrdered) ? keys.sort() : keys.sort(compareUtf8);
}

import { LargestItems } from './largest-items.ts';

export interface Usage {
  keys: number;
  bytes: number;
}

interface PrefixSum extends Usage {
  readonly prefix: string;
}

interface PrefixUsage extends PrefixSum {
  /** The number of listed prefixes that contain this one. */
  readonly level: number;
}

export interface Breakdown extends Usage {
  /** The largest comes first, and each is followed by the prefixes that it contains. */
  readonly prefixes: readonly PrefixUsage[];
  /** The keys that have none of these prefixes. */
  readonly other: Usage;
}

export interface Grouping {
  /** All keys start with this text. The listed prefixes extend it. */
  readonly prefix: string;
  /** Each of these characters ends a prefix. */
  readonly separators: string;
  /** The maximum number of separators in a prefix, after `prefix`. */
  readonly depth: number;
  /** The maximum length of a list. */
  readonly top: number;
}

/** A prefix inside another is listed if it has this share of all bytes. That hides ids, such as `user:17:`. */
const MIN_NESTED_SHARE = 0.01;

/**
 * Finds the largest prefixes of keys that arrive in order. The keys of a prefix are then adjacent, so its sum is
 * final at the first key without it. The result is exact, and needs memory for only `depth + 2 * top` sums.
 */
export class PrefixSums {
  readonly #grouping: Grouping;
  readonly #separators: readonly string[];
  readonly #total: Usage = { keys: 0, bytes: 0 };
  /** The prefixes of the latest key, shortest first. */
  readonly #open: PrefixSum[] = [];
  /** The prefixes that no other contains have their own list, so that nested ones cannot displace them. */
  readonly #outer: LargestItems<PrefixSum>;
  readonly #nested: LargestItems<PrefixSum>;

  constructor(grouping: Grouping) {
    this.#grouping = grouping;
    this.#separators = Array.from(grouping.separators);
    this.#outer = new LargestItems(grouping.top);
    this.#nested = new LargestItems(grouping.top);
  }

  add(key: string, bytes: number): void {
    this.#closePrefixes(key);
    this.#openPrefixes(key);
    this.#total.keys++;
    this.#total.bytes += bytes;
    for (const open of this.#open) {
      open.keys++;
      open.bytes += bytes;
    }
  }

  finish(): Breakdown {
    this.#closePrefixes('');
    const minBytes = MIN_NESTED_SHARE * this.#total.bytes;
    const nested = this.#nested.items.filter(({ bytes }) => bytes >= minBytes);
    const other = { ...this.#total };
    for (const { keys, bytes } of this.#outer.items) {
      other.keys -= keys;
      other.bytes -= bytes;
    }
    const prefixes = this.#outer.items.flatMap((outer) => listTree(outer, nested, 0));
    return { ...this.#total, prefixes, other };
  }

  #closePrefixes(nextKey: string): void {
    let inner: PrefixSum | undefined;
    for (;;) {
      const closed = this.#open.at(-1);
      if (!closed || nextKey.startsWith(closed.prefix)) return;
      this.#open.pop();
      // If all keys of `a:b:` start with `a:b:c:`, only the longer prefix is worth a row.
      const repeatsInner = closed.keys === inner?.keys;
      if (this.#open.length === 0) this.#outer.offer(closed);
      else if (closed.keys > 1 && !repeatsInner) this.#nested.offer(closed);
      inner = closed;
    }
  }

  #openPrefixes(key: string): void {
    while (this.#open.length < this.#grouping.depth) {
      const { prefix } = this.#open.at(-1) ?? this.#grouping;
      const end = this.#findPrefixEnd(key, prefix.length);
      if (end === Infinity) return;
      this.#open.push({ prefix: key.slice(0, end), keys: 0, bytes: 0 });
    }
  }

  #findPrefixEnd(key: string, start: number): number {
    let end = Infinity;
    for (const separator of this.#separators) {
      const at = key.indexOf(separator, start);
      if (at >= 0) end = Math.min(end, at + separator.length);
    }
    return end;
  }
}

const contains = (outer: PrefixSum, inner: PrefixSum): boolean =>
  outer !== inner && inner.prefix.startsWith(outer.prefix);

function listTree(root: PrefixSum, candidates: readonly PrefixSum[], level: number): PrefixUsage[] {
  const descendants = candidates.filter((candidate) => contains(root, candidate));
  const children = descendants.filter((inner) => !descendants.some((outer) => contains(outer, inner)));
  const rows = children.flatMap((child) => listTree(child, descendants, level + 1));
  return [{ ...root, level }, ...rows];
}

/**
 * The cached entries of one prefix. This module has no I/O.
 *
 * A read reserves its key before it is sent, and an invalidation cancels the reservation. A late reply therefore
 * cannot overwrite an invalidation. Hazelcast's near cache and Memcached's leases work in the same way.
 */
import type { CacheStats } from '../../contract/types/cache.ts';
import type { KeyValue } from '../../contract/types/options.ts';
import { SortedKeys } from '../../model/base/sorted-keys.ts';
import { measureEntry } from '../entry-size.ts';
import type { ParsedCacheRule } from './cache-rules.ts';
import { RecencyMap } from './recency-map.ts';

/** This bounds the effect of any failure that the feed does not report, such as a frozen peer. */
export const MAX_CACHE_AGE_MS = 60_000;

/** An entry with its value as stored text, or `null` if the key is absent. */
export type CachedRow = KeyValue<string> | null;

interface Slot {
  readonly row: CachedRow;
  readonly bytes: number;
  /** In wall-clock time, which also passes while a laptop sleeps. */
  readonly storedAt: number;
}

/** The versions that the reads of a key have returned since it was reserved. An absent key has none. */
type Reservation = Set<string | undefined>;

export class PrefixCache {
  readonly rule: ParsedCacheRule;
  #cursor: string | undefined;
  readonly #slots = new RecencyMap<Slot>();
  /** The keys of `#slots`. Only a client that clears a part of the prefix pays for this index. */
  #sortedKeys: SortedKeys | undefined;
  readonly #reservations = new Map<string, Reservation>();
  readonly #counts = { hits: 0, misses: 0, evictions: 0, bytes: 0 };

  constructor(rule: ParsedCacheRule) {
    this.rule = rule;
  }

  /** The position up to which the feed has invalidated entries. Without one, the cache is empty and unused. */
  get cursor(): string | undefined {
    return this.#cursor;
  }

  setCursor(cursor: string | undefined): void {
    this.#cursor = cursor;
    if (cursor === undefined) this.invalidatePrefix('');
  }

  /** Counts a hit or a miss. Returns `undefined` for a miss. */
  lookUp(key: string): CachedRow | undefined {
    const slot = this.#slots.get(key);
    if (slot && isFresh(slot, Date.now())) {
      this.#counts.hits++;
      return slot.row;
    }
    this.#counts.misses++;
    return undefined;
  }

  /** Runs the read for a miss, and stores its result if that is safe. */
  async fill(key: string, read: () => Promise<CachedRow>): Promise<CachedRow> {
    const reservation: Reservation = new Set();
    if (!this.#reservations.has(key)) this.#reservations.set(key, reservation);
    try {
      const row = await read();
      // Concurrent reads may reach different peers. If they disagree, the older value must not be served again.
      if (this.#slots.get(key)?.row?.version !== row?.version) this.#remove(key);
      const current = this.#reservations.get(key);
      current?.add(row?.version);
      if (current === reservation && reservation.size === 1) this.#store(key, row);
      return row;
    } finally {
      if (this.#reservations.get(key) === reservation) this.#reservations.delete(key);
    }
  }

  invalidate(key: string): void {
    this.#reservations.delete(key);
    this.#remove(key);
  }

  invalidatePrefix(prefix: string): void {
    const overlaps = prefix.startsWith(this.rule.prefix) || this.rule.prefix.startsWith(prefix);
    if (!overlaps) return;
    const keys = [...this.#findKeys(prefix), ...this.#reservations.keys()];
    for (const key of keys) {
      if (key.startsWith(prefix)) this.invalidate(key);
    }
  }

  #findKeys(prefix: string): Iterable<string> {
    if (this.rule.prefix.startsWith(prefix)) return this.#slots.keys();
    if (!this.#sortedKeys) {
      this.#sortedKeys = new SortedKeys();
      for (const key of this.#slots.keys()) this.#sortedKeys.add(key);
    }
    return this.#sortedKeys.within({ prefix });
  }

  getStats(): CacheStats {
    const { bucket, prefix } = this.rule;
    return {
      bucket,
      prefix,
      isActive: this.#cursor !== undefined,
      ...this.#counts,
      entries: this.#slots.size,
    };
  }

  #store(key: string, row: CachedRow): void {
    this.#remove(key);
    // Each peer hides an ephemeral key at its own time, so the feed may already have reported its removal.
    if (row?.ephemeral) return;
    const bytes = measureEntry(key, row);
    if (bytes > this.rule.maxBytes) return;
    while (this.#counts.bytes + bytes > this.rule.maxBytes) {
      this.#remove(this.#slots.oldestKey as string);
      this.#counts.evictions++;
    }
    this.#slots.set(key, { row, bytes, storedAt: Date.now() });
    this.#sortedKeys?.add(key);
    this.#counts.bytes += bytes;
  }

  #remove(key: string): void {
    const slot = this.#slots.get(key);
    if (!slot) return;
    this.#counts.bytes -= slot.bytes;
    this.#sortedKeys?.remove(key);
    this.#slots.delete(key);
  }
}

function isFresh({ row, storedAt }: Slot, now: number): boolean {
  if (row?.expiresAt !== undefined && row.expiresAt <= now) return false;
  // The age is negative if the clock was set back.
  const ageMs = now - storedAt;
  return ageMs >= 0 && ageMs < MAX_CACHE_AGE_MS;
}

/**
 * Records when each Next.js tag was last revalidated. Readers compare that time with the start of a render.
 *
 * The record of a tag expires, but a prerendered page can be of any age. Each revalidation is therefore also
 * recorded permanently in one of a fixed number of hash slots, and old entries are checked against the slots.
 * A collision can cause an extra render, but it cannot hide a revalidation.
 *
 * Of two concurrent writes at different peers, only the later survives. A record therefore holds only a time,
 * and its key holds the effect: `expired`, `stale` or `deadline/<time>`. The later write then covers the earlier.
 */
import { hash } from 'node:crypto';
import type { Bucket } from '../../contract/database.ts';
import { hasCode } from '../stores/has-code.ts';

/** Next.js serves a `stale` entry while it renders a new one. It never serves an `expired` entry. */
export type Freshness = 'fresh' | 'stale' | 'expired';

/** Applies to the entries whose render started at or before the wall-clock time `at`. */
interface Revalidation {
  readonly at: number;
}

const RECORD_KINDS = ['expired', 'stale'] as const;

export const DAY_MS = 86_400_000;
/** Older entries are checked against the slots. */
const MAX_RECENT_AGE_MS = DAY_MS;
/** The extra hour covers the clock skew between servers and peers. */
const TAG_TTL_MS = MAX_RECENT_AGE_MS + 3_600_000;
/** Four hexadecimal digits give 65,536 slots. */
const SLOT_DIGITS = 4;
/** The grace period of the Next.js profile `max`. */
const MAX_GRACE_MS = 365 * DAY_MS;
/** Deadlines are rounded down to a step, so that frequent revalidations of a tag share their records. */
const STEPS_PER_GRACE = 4;
const MIN_STEP_MS = 1000;
/** A revalidation of a tag has two or three records. */
const MAX_UNSENT_RECORDS = 20_000;
const MAX_CONCURRENT_WRITES = 100;
const MAX_KEYS_PER_READ = 1000;
/** Every entry has this tag. */
const ALL_ENTRIES_TAG = '\0all';

const toTagKey = (tag: string): string => `tag/${hash('sha256', tag, 'base64url')}`;
const toSlotKey = (tag: string): string => `slot/${hash('sha256', tag).slice(0, SLOT_DIGITS)}`;

export class Revalidations {
  readonly #prefix: string;
  /** The records that the database has not acknowledged. They already apply in this process. */
  readonly #unsent = new Map<string, Revalidation>();

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /**
   * Revalidates tags in this process, and returns the keys of the records to pass to `send`.
   * @param graceMs how long the entries may still be served as stale
   */
  add(tags: readonly string[], graceMs: number): string[] {
    if (this.#unsent.size >= MAX_UNSENT_RECORDS) {
      // To bound the memory, replace the backlog with one revalidation that expires every entry.
      this.#unsent.clear();
      return this.add([ALL_ENTRIES_TAG], 0);
    }
    const at = Date.now();
    const keys = tags.flatMap((tag) => listRecordKeys(tag, at, graceMs));
    for (const key of keys) {
      const previousAt = this.#unsent.get(key)?.at ?? 0;
      this.#unsent.set(key, { at: Math.max(at, previousAt) });
    }
    return keys;
  }

  /** Stores the unsent records with these keys. Default: all. After a failure, call it again. */
  async send(bucket: Bucket<unknown>, keys = [...this.#unsent.keys()]): Promise<void> {
    for (const group of split(keys, MAX_CONCURRENT_WRITES)) {
      await Promise.all(group.map((key) => this.#sendRecord(bucket, key)));
    }
  }

  async #sendRecord(bucket: Bucket<unknown>, key: string): Promise<void> {
    const record = this.#unsent.get(key);
    if (record === undefined) return;
    const ttlMs = key.startsWith('tag/') ? TAG_TTL_MS : undefined;
    await storeLatest(bucket, this.#prefix + key, record, ttlMs);
    const wasRevalidatedAgain = this.#unsent.get(key) !== record;
    if (!wasRevalidatedAgain) this.#unsent.delete(key);
  }

  /** @param startedAt the wall-clock time at which the render of the entry started */
  async check(bucket: Bucket<unknown>, tags: readonly string[], startedAt: number): Promise<Freshness> {
    const now = Date.now();
    const isRecent = now - startedAt < MAX_RECENT_AGE_MS;
    const toKey = isRecent ? toTagKey : toSlotKey;
    const bases = [...new Set([ALL_ENTRIES_TAG, ...tags])].map(toKey);
    const keys = bases.flatMap((base) => RECORD_KINDS.map((kind) => `${base}/${kind}`));
    const applied = await this.#filterApplied(bucket, keys, startedAt);
    if (applied.size === 0) return 'fresh';
    if (bases.some((base) => applied.has(`${base}/expired`))) return 'expired';
    // The profile `max` stores no deadline, so its grace period is counted from the start of the render.
    // The render precedes the revalidation, so the entry may expire early, but never late.
    if (now - startedAt >= MAX_GRACE_MS) return 'expired';
    for (const base of bases) {
      if (!applied.has(`${base}/stale`)) continue;
      if (await this.#isPastDeadline(bucket, base, startedAt)) return 'expired';
    }
    return 'stale';
  }

  /** Returns the keys whose record, stored or unsent, applies to a render that started at `startedAt`. */
  async #filterApplied(bucket: Bucket<unknown>, keys: string[], startedAt: number): Promise<Set<string>> {
    const applied = new Set(keys.filter((key) => applies(this.#unsent.get(key), startedAt)));
    for (const group of split(keys, MAX_KEYS_PER_READ)) {
      const stored = await bucket.getMany(group.map((key) => this.#prefix + key));
      for (const [index, key] of group.entries()) {
        if (applies(stored[index], startedAt)) applied.add(key);
      }
    }
    return applied;
  }

  async #isPastDeadline(bucket: Bucket<unknown>, base: string, startedAt: number): Promise<boolean> {
    const first = toDeadlineKey(base, startedAt);
    const end = toDeadlineKey(base, Date.now() + 1);
    for (const [key, record] of this.#unsent) {
      if (key >= first && key < end && applies(record, startedAt)) return true;
    }
    const range = { prefix: this.#prefix + base, from: this.#prefix + first, to: this.#prefix + end };
    for await (const { value } of bucket.entries(range)) {
      if (applies(value, startedAt)) return true;
    }
    return false;
  }
}

const applies = (record: unknown, startedAt: number): boolean =>
  record !== undefined && (record as Revalidation).at >= startedAt;

/** ISO dates sort by time. */
const toDeadlineKey = (base: string, time: number): string =>
  `${base}/deadline/${new Date(time).toISOString()}`;

function listRecordKeys(tag: string, at: number, graceMs: number): string[] {
  const tagKey = toTagKey(tag);
  const slotKey = toSlotKey(tag);
  if (graceMs >= MAX_GRACE_MS) return [`${tagKey}/stale`, `${slotKey}/stale`];
  const stepMs = Math.max(MIN_STEP_MS, Math.floor(graceMs / STEPS_PER_GRACE));
  const deadline = Math.floor((at + graceMs) / stepMs) * stepMs;
  // Slots are permanent and would collect deadlines without bound, so the slot expires at once.
  if (deadline > at) return [toDeadlineKey(tagKey, deadline), `${tagKey}/stale`, `${slotKey}/expired`];
  return [`${tagKey}/expired`, `${slotKey}/expired`];
}

/** The condition keeps concurrent writers from moving the time of a record backwards. */
async function storeLatest(
  bucket: Bucket<unknown>,
  key: string,
  record: Revalidation,
  ttlMs?: number,
): Promise<void> {
  for (;;) {
    const stored = await bucket.entry(key);
    const previous = stored?.value as Revalidation | undefined;
    if (previous && previous.at > record.at) return;
    // This write may overwrite newer revalidations that have not reached this peer yet. It therefore stores
    // the current time, which invalidates every entry that they would invalidate.
    const current = { at: Math.max(record.at, Date.now()) };
    try {
      await bucket.set(key, current, { ttlMs, ifVersion: stored?.version ?? null, consistency: 'stale' });
      return;
    } catch (error) {
      if (!hasCode(error, 'PRECONDITION_FAILED')) throw error;
    }
  }
}

function* split(keys: readonly string[], size: number): Generator<string[]> {
  for (let start = 0; start < keys.length; start += size) yield keys.slice(start, start + size);
}

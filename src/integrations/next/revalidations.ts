/**
 * Records when each Next.js tag was last revalidated. Readers compare that time with the start of a render.
 *
 * The record of a tag expires, but a prerendered page can be of any age. Each revalidation is therefore also
 * recorded permanently in one of a fixed number of hash slots, and old entries are checked against the slots.
 * A collision can cause an extra render, but it cannot hide a revalidation.
 */
import { hash } from 'node:crypto';
import type { Bucket } from '../../contract/database.js';
import { MAX_LIST } from '../../contract/limits.js';
import { hasCode } from '../stores/has-code.js';

/** Next.js serves a `stale` entry while it renders a new one. It never serves an `expired` entry. */
export type Freshness = 'fresh' | 'stale' | 'expired';

/** An entry whose render started at or before `at` is stale, and expires at `deadline` (wall-clock times). */
interface Revalidation {
  readonly at: number;
  readonly deadline: number;
  /** An earlier deadline has already expired the entries whose render started at or before this time. */
  readonly expiredUpTo?: number;
}

/** Each kind has its own key, so that a concurrent write of a milder kind at another peer cannot replace it. */
const RECORD_KINDS = ['expired', 'expiring', 'stale'] as const;

export const DAY_MS = 86_400_000;
/** Older entries are checked against the slots. */
const MAX_RECENT_AGE_MS = DAY_MS;
/** The extra hour covers the clock skew between servers and peers. */
const TAG_TTL_MS = MAX_RECENT_AGE_MS + 3_600_000;
/** Four hexadecimal digits give 65,536 slots. */
const SLOT_DIGITS = 4;
/** The grace period of the Next.js profile `max`. */
const MAX_GRACE_MS = 365 * DAY_MS;
/** Each tag has two records, so this is 10,000 tags. */
const MAX_UNSENT_RECORDS = 20_000;
const MAX_CONCURRENT_WRITES = 100;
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
      this.#unsent.clear();
      return this.add([ALL_ENTRIES_TAG], 0);
    }
    // Another tag of the slot could overwrite a near deadline, so the slot expires at once instead.
    const slotGraceMs = graceMs < MAX_GRACE_MS ? 0 : MAX_GRACE_MS;
    return tags.flatMap((tag) => [
      this.#addRecord(toTagKey(tag), Math.min(graceMs, MAX_GRACE_MS)),
      this.#addRecord(toSlotKey(tag), slotGraceMs),
    ]);
  }

  #addRecord(base: string, graceMs: number): string {
    const at = Date.now();
    const key = `${base}/${toRecordKind(graceMs)}`;
    const record = { at, deadline: graceMs > 0 ? at + graceMs : 0 };
    this.#unsent.set(key, merge(record, this.#unsent.get(key)));
    return key;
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
    await storeMerged(bucket, this.#prefix + key, record, ttlMs);
    if (this.#unsent.get(key) === record) this.#unsent.delete(key);
  }

  /** @param startedAt the wall-clock time at which the render of the entry started */
  async check(bucket: Bucket<unknown>, tags: readonly string[], startedAt: number): Promise<Freshness> {
    const now = Date.now();
    const toKey = now - startedAt < MAX_RECENT_AGE_MS ? toTagKey : toSlotKey;
    const bases = [...new Set([ALL_ENTRIES_TAG, ...tags])].map(toKey);
    const keys = bases.flatMap((base) => RECORD_KINDS.map((kind) => `${base}/${kind}`));
    const records = keys.map((key) => this.#unsent.get(key));
    for (const group of split(keys, MAX_LIST)) {
      const stored = await bucket.getMany(group.map((key) => this.#prefix + key));
      records.push(...(stored as (Revalidation | undefined)[]));
    }
    const later = records.filter((record) => record !== undefined).filter(({ at }) => at >= startedAt);
    if (later.length === 0) return 'fresh';
    return later.some((record) => findExpiredUpTo(record, now) >= startedAt) ? 'expired' : 'stale';
  }
}

function toRecordKind(graceMs: number): (typeof RECORD_KINDS)[number] {
  if (graceMs >= MAX_GRACE_MS) return 'stale';
  return graceMs > 0 ? 'expiring' : 'expired';
}

const findExpiredUpTo = (record: Revalidation, now: number): number =>
  record.deadline <= now ? record.at : (record.expiredUpTo ?? 0);

/** Of two pending deadlines, the earlier applies. An entry can therefore expire early, but never late. */
function merge(a: Revalidation, b: Revalidation | undefined): Revalidation {
  if (b === undefined) return a;
  const now = Date.now();
  const pending = [a.deadline, b.deadline].filter((deadline) => deadline > now);
  return {
    at: Math.max(a.at, b.at),
    deadline: pending.length > 0 ? Math.min(...pending) : 0,
    expiredUpTo: Math.max(findExpiredUpTo(a, now), findExpiredUpTo(b, now)),
  };
}

const supersedes = (a: Revalidation, b: Revalidation): boolean =>
  a.at > b.at && a.deadline <= b.deadline && (a.expiredUpTo ?? 0) >= (b.expiredUpTo ?? 0);

/** The condition keeps concurrent writers from moving the time of a record backwards. */
async function storeMerged(
  bucket: Bucket<unknown>,
  key: string,
  record: Revalidation,
  ttlMs?: number,
): Promise<void> {
  for (;;) {
    const stored = await bucket.entry(key);
    const previous = stored?.value as Revalidation | undefined;
    if (previous && supersedes(previous, record)) return;
    // A delayed write replaces newer ones that its peer has not received yet, so it must cover their times.
    const current = { ...record, at: Math.max(record.at, Date.now()) };
    try {
      await bucket.set(key, merge(current, previous), { ttlMs, ifVersion: stored?.version ?? null });
      return;
    } catch (error) {
      if (!hasCode(error, 'PRECONDITION_FAILED')) throw error;
    }
  }
}

function* split(keys: readonly string[], size: number): Generator<string[]> {
  for (let start = 0; start < keys.length; start += size) yield keys.slice(start, start + size);
}

/**
 * Tracks what the keys under one write grant use. The estimate is the last count, plus the most that each write
 * since then may have added. The caller counts the keys, and decides when to refuse a write.
 */
import type { BucketName } from '../../model/base/ids.ts';
import { TokenBucket } from '../../model/base/token-bucket.ts';
import type { Grant } from '../../model/security/grant.ts';

/** Limits how many keys the counts of one area visit, because each write at the cap asks for a count. */
const COUNT_RATE = { burst: 100_000, perMs: 10 };
/** What a count costs even if it finds no key, in visited keys. */
const COUNT_OVERHEAD = 50;
/** Above this multiple of the byte cap, a batch may not spend the room that it frees. */
const MAX_CREDITED_EXCESS = 2;

/** `keys` counts the keys that have a value. `indexed` also counts the deleted and expired ones. */
export type Usage = Readonly<Record<'keys' | 'bytes' | 'indexed', number>>;

export const NO_USAGE: Usage = { keys: 0, bytes: 0, indexed: 0 };

const combine =
  (operator: (a: number, b: number) => number) =>
  (a: Usage, b: Usage): Usage => ({
    keys: operator(a.keys, b.keys),
    bytes: operator(a.bytes, b.bytes),
    indexed: operator(a.indexed, b.indexed),
  });

export const add = combine((a, b) => a + b);
const subtract = combine((a, b) => a - b);
const findExcess = combine((a, b) => Math.max(0, a - b));
const findMax = combine(Math.max);
const findMin = combine(Math.min);

export interface StoredKey {
  readonly bucket: BucketName;
  readonly key: string;
}

/** What one write does to a key. */
export interface KeyChange extends StoredKey {
  readonly stored: Usage;
  readonly after: Usage;
  /** Whether the write can commit only while the key has the value that `stored` measures. */
  readonly isPinned: boolean;
}

/** The most and the least that a key can use once its pending writes have ended. */
interface Reservation extends StoredKey {
  readonly most: Usage;
  readonly least: Usage;
  readonly writes: number;
}

/** What one write does to an area. */
export interface Growth {
  readonly changes: readonly KeyChange[];
  /** What the write adds to the estimate. */
  readonly added: Usage;
  /** What it frees, according to this peer's copy. */
  readonly freed: Usage;
  /** Its net effect, which may be negative. Only pinned keys lower it, because another peer may free the others too. */
  readonly net: Usage;
}

/** A count that includes every write to `bucket` that this peer had admitted or the leader had committed at `since`. */
interface SettledCount {
  readonly since: number;
  readonly bucket: BucketName;
  readonly usage: Usage;
}

const toId = ({ bucket, key }: StoredKey): string => `${bucket}:${key}`;

export class StorageArea {
  readonly grant: Grant;
  readonly countBudget = new TokenBucket(performance.now(), COUNT_RATE);
  readonly pendingWrites = new Set<Promise<unknown>>();
  countedAt = -Infinity;
  estimate = NO_USAGE;
  /** Only this count justifies a final refusal. The next admitted write discards it. */
  settledCount: SettledCount | undefined;
  /** What the writes at this peer have freed since the last count. */
  #freed = NO_USAGE;
  /** By bucket and key, so that concurrent writes of one key count once. */
  readonly #reservations = new Map<string, Reservation>();
  readonly #measureKey: (key: StoredKey) => Usage;

  constructor(grant: Grant, measureKey: (key: StoredKey) => Usage) {
    this.grant = grant;
    this.#measureKey = measureKey;
  }

  get reducedEstimate(): Usage {
    return findExcess(this.estimate, this.#freed);
  }

  /** Returns the most that a key can use after its pending writes, if it has any. */
  findReserved(key: StoredKey): Usage | undefined {
    return this.#reservations.get(toId(key))?.most;
  }

  /** One count serves all the writes that had arrived before it. */
  findSettledUsage(bucket: BucketName, arrivedAt: number): Usage | undefined {
    const count = this.settledCount;
    return count?.bucket === bucket && count.since >= arrivedAt ? count.usage : undefined;
  }

  measureGrowth(changes: readonly KeyChange[]): Growth {
    let added = NO_USAGE;
    let freed = NO_USAGE;
    let net = NO_USAGE;
    for (const change of changes) {
      const { stored, after, isPinned } = change;
      const pending = this.#reservations.get(toId(change));
      // A pending batch may already have spent the room of this key, or may fail to create the key.
      const least = findMin(stored, pending?.least ?? stored);
      added = add(added, findExcess(after, pending?.most ?? stored));
      freed = add(freed, findExcess(least, after));
      net = add(net, isPinned ? subtract(after, stored) : findExcess(after, least));
    }
    return { changes, added, freed, net };
  }

  recordCount(usage: Usage, now: number): void {
    this.countBudget.spend(now, COUNT_OVERHEAD + usage.indexed);
    this.countedAt = now;
    this.#freed = NO_USAGE;
    this.estimate = usage;
    // The store may already have a write that has not ended.
    for (const reservation of this.#reservations.values()) {
      this.estimate = add(this.estimate, findExcess(reservation.most, this.#measureKey(reservation)));
    }
  }

  /** A write may fail, so it frees nothing before `release`. */
  reserve({ changes, added }: Growth): void {
    this.settledCount = undefined;
    this.estimate = add(this.estimate, added);
    for (const change of changes) {
      const { bucket, key, stored, after } = change;
      const pending = this.#reservations.get(toId(change));
      const most = findMax(pending?.most ?? stored, after);
      const least = findMin(pending?.least ?? stored, after);
      this.#reservations.set(toId(change), { bucket, key, most, least, writes: (pending?.writes ?? 0) + 1 });
    }
  }

  release({ changes }: Growth, hasSucceeded: boolean): void {
    for (const change of changes) {
      const id = toId(change);
      const held = this.#reservations.get(id) as Reservation;
      if (held.writes > 1) {
        this.#reservations.set(id, { ...held, writes: held.writes - 1 });
        continue;
      }
      this.#reservations.delete(id);
      const mayHaveFreed = hasSucceeded && held.most.bytes > change.after.bytes;
      if (!mayHaveFreed) continue;
      // Ask the store, because a repeated idempotency key succeeds and writes nothing.
      const remaining = findMax(change.after, this.#measureKey(change));
      this.#freed = add(this.#freed, findExcess(held.most, remaining));
    }
  }
}

/** Returns the dimension in which a write does not fit an area that has this usage. */
export function findExceeded(usage: Usage, growth: Growth, cap: Usage): keyof Usage | undefined {
  const { added, freed, net } = growth;
  const after = subtract(add(usage, added), freed);
  // A follower that is behind lets a user write a freed key again. Each such round would gain its size.
  if (added.bytes > 0 && usage.bytes > MAX_CREDITED_EXCESS * cap.bytes) return 'bytes';
  if (net.keys > 0 && after.keys > cap.keys) return 'keys';
  if (net.bytes > 0 && after.bytes > cap.bytes) return 'bytes';
  // A count stops at `cap.indexed`, so beyond that the other dimensions are unknown.
  const addsData = net.keys > 0 || net.bytes > 0;
  const lacksIndexRoom = (addsData || net.indexed > 0) && after.indexed > cap.indexed;
  if (!lacksIndexRoom) return undefined;
  if (usage.keys <= cap.keys) return 'indexed';
  // The backend has exceeded the cap. Each such write leaves fewer keys, so their tombstones are bounded.
  return net.keys < 0 && !addsData ? undefined : 'keys';
}

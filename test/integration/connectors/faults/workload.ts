/** Writes, deletes and expiries at several peers, and the check of a target's history against them. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Database } from '../../../../src/contract/database.ts';
import { Random } from '../../../../src/model/base/random.ts';

/** One change of a key, as the target's server recorded it. `write` is absent for a delete. */
export interface TargetChange {
  readonly key: string;
  readonly write?: number | undefined;
}

export interface SourceWrite {
  readonly key: string;
  /** Whether the write can make the key absent: it is a delete, or it has a TTL. */
  readonly canRemove: boolean;
  /** Decides the order of writes. It is unknown if the writer got no reply. */
  timestamp?: string | undefined;
}

const KEYS = 60;
const PAUSE_MS = 25;

/** All peers write the same keys. Each value is `{ write }`, where `write` is its index in `writes`. */
export class SourceWorkload {
  readonly writes: SourceWrite[] = [];
  readonly #random = Random.fromNumber(33);
  #writers: Promise<void>[] = [];
  #isStopped = false;

  start(peers: readonly Database[]): void {
    this.#isStopped = false;
    this.#writers = peers.map(async (db) => {
      while (!this.#isStopped) {
        // A peer that is dead or frozen fails its writes. The check allows for either outcome.
        await this.#writeOnce(db).catch(() => sleep(200));
        await sleep(PAUSE_MS);
      }
    });
  }

  async #writeOnce(db: Database): Promise<void> {
    // Each peer has few chances to overwrite a `rare` key, so a lost change of such a key stays visible.
    const isRare = this.#random.float() < 0.3;
    const key = isRare
      ? `rare-${this.#random.integer(0, 20 * KEYS)}`
      : `hot-${this.#random.integer(0, KEYS)}`;
    const kind = this.#random.pick(['set', 'set', 'set', 'delete', 'expire']);
    const entry: SourceWrite = { key, canRemove: kind !== 'set' };
    const write = this.writes.length;
    this.writes.push(entry);
    const options = kind === 'expire' ? { ttlMs: this.#random.integer(100, 3000) } : {};
    const request = kind === 'delete' ? db.delete(key) : db.set(key, { write }, options);
    const { timestamp } = await request;
    entry.timestamp = timestamp ?? '';
  }

  /** Writes a value to each of these keys, or deletes them. */
  async writeAll(db: Database, keys: readonly string[], action: 'set' | 'delete'): Promise<void> {
    for (let from = 0; from < keys.length; from += 1000) {
      const entries = keys
        .slice(from, from + 1000)
        .map((key): SourceWrite => ({ key, canRemove: action === 'delete' }));
      const firstWrite = this.writes.length;
      this.writes.push(...entries);
      const changes = entries.map(({ key }, i) => {
        if (action === 'delete') return { key, deleted: true as const };
        return { key, value: { write: firstWrite + i } };
      });
      const results = await db.batch(changes);
      for (const [i, entry] of entries.entries()) entry.timestamp = results[i]?.timestamp ?? '';
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }
}

/**
 * Describes each change that moved a key of the target back to an older state. That is a value older than an
 * earlier one, a value that returns after its removal, or a removal that no later write or expiry explains.
 */
export function findRegressions(writes: readonly SourceWrite[], history: readonly TargetChange[]): string[] {
  const removals = new Map<string, SourceWrite[]>();
  for (const write of writes) {
    if (write.canRemove) removals.getOrInsertComputed(write.key, () => []).push(write);
  }
  /** For each key, the earliest timestamp that its state at the target can have, and all of its values. */
  const states = new Map<string, { minTimestamp: string; current?: number | undefined; seen: Set<number> }>();
  return history.flatMap(({ key, write }, position) => {
    const state = states.getOrInsertComputed(key, () => ({ minTimestamp: '', seen: new Set<number>() }));
    if (write === state.current) return [];
    state.current = write;
    const report = (problem: string): string[] => [`change ${position} of ${key}: ${problem}`];
    if (write === undefined) {
      const removalsOfKey = removals.get(key) ?? [];
      // A write with an unknown timestamp gets the earliest one that the history allows.
      const causes = removalsOfKey.map(({ timestamp }) => timestamp ?? state.minTimestamp);
      const [earliest] = causes.filter((timestamp) => timestamp >= state.minTimestamp).sort();
      if (earliest === undefined) return report('no delete or expiry explains the removal');
      state.minTimestamp = earliest;
      return [];
    }
    if (writes[write]?.key !== key) return report(`write ${write} belongs to another key`);
    if (state.seen.has(write)) return report(`write ${write} has returned`);
    state.seen.add(write);
    const timestamp = writes[write].timestamp ?? state.minTimestamp;
    if (timestamp < state.minTimestamp) return report(`write ${write} is older than the previous state`);
    state.minTimestamp = timestamp;
    return [];
  });
}

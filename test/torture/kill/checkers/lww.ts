import type { Random } from '../../../../src/model/base/random.ts';
import type { TestbedCaller } from '../clients.ts';
import type { PeerDump } from '../peer-dump.ts';
import {
  type PolicyChecker,
  isAcked,
  isLater,
  isRefused,
  toMillis,
  upsert,
  type AckedWrite,
  getAckedWrite,
} from './checker.ts';

const KEYS = 120;
const DELETES = 0.3;
/** How far timestamps may run ahead of the wall clock, in milliseconds. */
const AHEAD_MS = 1000;

interface History {
  /** The latest acknowledged write. A `null` value is a delete. */
  last: (AckedWrite & { readonly value: string | null }) | undefined;
  /** The values of writes that got no response. */
  readonly unsure: Set<string>;
  /**
   * The deletes that got no response. `end` is the latest time at which the delete could have been applied.
   */
  readonly unsureDeletes: { end: number }[];
}

/** Repeatedly sets and deletes keys. The latest write of each key must win. */
export class LwwChecker implements PolicyChecker {
  readonly #keys = new Map<string, History>();
  #n = 0;

  async act(caller: TestbedCaller, random: Random): Promise<void> {
    const key = `k${random.integer(0, KEYS - 1)}`;
    const history = upsert(this.#keys, key, () => ({
      last: undefined,
      unsure: new Set<string>(),
      unsureDeletes: [],
    }));
    const isDelete = random.float() < DELETES;
    const value = isDelete ? null : `${caller.name}:${++this.#n}:${'x'.repeat(random.integer(0, 300))}`;
    const attempt = value === null ? await caller.call('delete', key) : await caller.call('set', key, value);
    const written = getAckedWrite(attempt);
    if (written) {
      const isSuperseded = history.last && isLater(history.last, written);
      if (!isSuperseded) history.last = { ...written, value };
    }
    if (isAcked(attempt) || isRefused(attempt)) return;
    if (value === null) history.unsureDeletes.push(attempt);
    else history.unsure.add(value);
  }

  check({ rows }: PeerDump): string[] {
    const violations = [...rows.default.keys()]
      .filter((key) => !this.#keys.has(key))
      .map((key) => `${key}: never written`);
    for (const [key, { last, unsure, unsureDeletes }] of this.#keys) {
      const row = rows.default.get(key);
      const expected = last ? `${last.timestamp} ${String(last.value)}` : 'nothing';
      if (!row) {
        const isDeleted =
          typeof last?.value !== 'string' ||
          unsureDeletes.some(({ end }) => end + AHEAD_MS >= toMillis(last.timestamp));
        if (!isDeleted) violations.push(`lww ${key}: lost ${expected}`);
      } else if (unsure.has(String(row.value))) {
        if (last && row.timestamp < last.timestamp) {
          violations.push(`lww ${key}: older than ${expected}: ${JSON.stringify(row)}`);
        }
      } else if (row.timestamp !== last?.timestamp || row.value !== last.value) {
        violations.push(`lww ${key}: expected ${expected}, found ${JSON.stringify(row)}`);
      }
    }
    return violations;
  }
}

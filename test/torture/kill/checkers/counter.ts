import type { Random } from '../../../../src/model/base/random.ts';
import type { Attempt, TestbedCaller } from '../clients.ts';
import type { PeerDump } from '../peer-dump.ts';
import { type PolicyChecker, isAcked, isRefused, upsert } from './checker.ts';

const KEYS = 12;
/** The number of extra keys that are incremented and deleted, but never decremented. */
const DELETED_KEYS = 6;
const DELETES = 0.1;

interface Step {
  readonly attempt: Attempt;
  readonly by: number;
}

interface History {
  readonly steps: Step[];
  readonly deletes: Attempt[];
}

/**
 * Increments and decrements counters on all peers. A counter's final value must equal the sum of the
 * acknowledged changes. A call that got no response may or may not be included.
 */
export class CounterChecker implements PolicyChecker {
  readonly #keys = new Map<string, History>();

  async act(caller: TestbedCaller, random: Random): Promise<void> {
    const number = random.integer(0, KEYS + DELETED_KEYS - 1);
    const isDeletable = number >= KEYS;
    const key = `${isDeletable ? 'd' : 'c'}${number}`;
    const { steps, deletes } = upsert(this.#keys, key, () => ({ steps: [], deletes: [] }));
    const options = { bucket: 'sums' };
    if (isDeletable && random.float() < DELETES) {
      const attempt = await caller.call('delete', key, options);
      if (!isRefused(attempt)) deletes.push(attempt);
      return;
    }
    const by = random.integer(isDeletable ? 1 : -9, 9);
    const attempt =
      by < 0 ? await caller.call('decr', key, -by, options) : await caller.call('incr', key, by, options);
    if (!isRefused(attempt)) steps.push({ attempt, by });
  }

  check({ rows }: PeerDump): string[] {
    const violations = [...rows.sums.keys()]
      .filter((key) => !this.#keys.has(key))
      .map((key) => `${key}: never written`);
    for (const [key, history] of this.#keys) {
      const value = Number(rows.sums.get(key)?.value ?? 0);
      const [min, max] = getExpectedRange(history);
      if (!(value >= min && value <= max)) {
        violations.push(`counter ${key}: ${value} is not between ${min} and ${max}`);
      }
    }
    return violations;
  }
}

/**
 * Returns the range of valid final values for a counter. An acknowledged increment must be included if it
 * started after the last delete ended. An earlier increment may or may not be included.
 */
function getExpectedRange({ steps, deletes }: History): [least: number, most: number] {
  const deletedAt = Math.max(-Infinity, ...deletes.map(({ end }) => end));
  let min = 0;
  let max = 0;
  for (const { attempt, by } of steps) {
    const isCertain = isAcked(attempt) && attempt.start > deletedAt;
    if (by < 0 || isCertain) min += by;
    if (by > 0 || isCertain) max += by;
  }
  return [min, max];
}

import type { Random } from '../../../../src/model/base/random.ts';
import type { TestbedCaller } from '../clients.ts';
import type { PeerDump } from '../peer-dump.ts';
import { type PolicyChecker, isAcked, isRefused, upsert, getAckedWrite } from './checker.ts';

/** The maximum number of distinct keys. Keys in an fww bucket cannot be deleted, so the bucket only grows. */
const KEYS = 2000;
/** How many keys clients contend for at a time. */
const CONTENDED = 6;
const WRITES_PER_KEY = 3;

interface History {
  readonly acked: { readonly timestamp: string; readonly value: string }[];
  readonly unsure: Set<string>;
}

/** Several clients write each key. The first write must win. */
export class FwwChecker implements PolicyChecker {
  readonly #keys = new Map<string, History>();
  #n = 0;

  async act(caller: TestbedCaller, random: Random): Promise<void> {
    this.#n++;
    const firstContended = Math.floor(this.#n / WRITES_PER_KEY);
    const keyNumber = firstContended + random.integer(0, CONTENDED);
    const key = `f${keyNumber % KEYS}`;
    const value = `${caller.name}:${this.#n}`;
    const attempt = await caller.call('set', key, value, { bucket: 'first' });
    const { acked, unsure } = upsert(this.#keys, key, () => ({ acked: [], unsure: new Set<string>() }));
    const written = getAckedWrite(attempt);
    if (written) acked.push({ ...written, value });
    if (!isAcked(attempt) && !isRefused(attempt)) unsure.add(value);
  }

  check({ rows }: PeerDump): string[] {
    const violations = [...rows.first.keys()]
      .filter((key) => !this.#keys.has(key))
      .map((key) => `${key}: never written`);
    for (const [key, { acked, unsure }] of this.#keys) {
      const row = rows.first.get(key);
      const [first] = acked.map(({ timestamp }) => timestamp).sort();
      if (!row) {
        if (first !== undefined) violations.push(`fww ${key}: lost ${JSON.stringify(acked)}`);
        continue;
      }
      const wasWritten =
        unsure.has(String(row.value)) ||
        acked.some(({ timestamp, value }) => timestamp === row.timestamp && value === row.value);
      const isLate = first !== undefined && row.timestamp > first;
      if (!wasWritten || isLate) {
        violations.push(
          `fww ${key}: expected the first of ${JSON.stringify(acked)}, found ${JSON.stringify(row)}`,
        );
      }
    }
    return violations;
  }
}

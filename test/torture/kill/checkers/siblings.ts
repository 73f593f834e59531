import type { Random } from '../../../../src/model/base/random.ts';
import type { Attempt, TestbedCaller } from '../clients.ts';
import type { PeerDump } from '../peer-dump.ts';
import { type PolicyChecker, isAcked, isRefused, upsert, getAckedWrite } from './checker.ts';

const KEYS = 20;
const DELETES = 0.2;
/**
 * The fraction of writes that are sent without a causal context. Such a write replaces all values of the key
 * on the receiving peer, and the checker cannot know which values those are.
 */
const BLIND = 0.1;

interface Write {
  readonly attempt: Attempt;
  readonly value: string | null;
  /**
   * The values that the client had read, which this write replaces. `undefined` if the write has no context.
   */
  readonly seen: readonly string[] | undefined;
  /** Whether the write was certainly applied. */
  readonly isDone: boolean;
}

/**
 * Clients read a cart, then write a new value with the context from that read. A value must survive unless a
 * later write has seen and replaced it.
 */
export class SiblingsChecker implements PolicyChecker {
  readonly #keys = new Map<string, Write[]>();
  #n = 0;

  async act(caller: TestbedCaller, random: Random): Promise<void> {
    const key = `cart${random.integer(0, KEYS - 1)}`;
    const { ack } = await caller.call('get', key, { bucket: 'carts', siblings: true });
    if (ack?.ok !== true) return;
    const context = random.float() < BLIND ? undefined : (ack.context ?? undefined);
    const options = { bucket: 'carts', ...(context === undefined ? {} : { context }) };
    const value = random.float() < DELETES ? null : `${caller.name}:${++this.#n}`;
    const attempt =
      value === null
        ? await caller.call('delete', key, options)
        : await caller.call('set', key, value, options);
    if (isRefused(attempt)) return;
    // A delete of an absent key writes nothing.
    if (isAcked(attempt) && !getAckedWrite(attempt)) return;
    const seen = context === undefined ? undefined : (ack.value as string[]);
    upsert(this.#keys, key, () => []).push({ attempt, value, seen, isDone: isAcked(attempt) });
  }

  check({ siblings, rows }: PeerDump): string[] {
    const violations = [...rows.carts.keys()]
      .filter((key) => !this.#keys.has(key))
      .map((key) => `${key}: never written`);
    for (const [key, writes] of this.#keys) {
      const current = new Set(siblings.get(key) ?? []);
      const writtenValues = new Set(writes.map(({ value }) => value));
      for (const value of current) {
        if (!writtenValues.has(value)) violations.push(`siblings ${key}: ${value} was never written`);
      }
      for (const write of writes) violations.push(...this.#checkWrite(key, write, writes, current));
    }
    return violations;
  }

  #checkWrite(key: string, write: Write, writes: readonly Write[], current: ReadonlySet<string>): string[] {
    const { value, isDone } = write;
    if (value === null) return [];
    const replacers = writes.filter((other) => other !== write && mayHaveSeen(other, write));
    if (current.has(value)) {
      const certain = replacers.find((other) => other.isDone && other.seen?.includes(value) === true);
      return certain
        ? [`siblings ${key}: ${value} is present although ${String(certain.value)} replaced it`]
        : [];
    }
    return isDone && replacers.length === 0 ? [`siblings ${key}: lost ${value}, which nothing replaced`] : [];
  }
}

function mayHaveSeen(later: Write, earlier: Write): boolean {
  // A write without a context may replace any write that started before it ended.
  if (!later.seen) return earlier.attempt.start <= later.attempt.end;
  return earlier.value !== null && later.seen.includes(earlier.value);
}

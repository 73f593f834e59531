import { beforeEach, describe, expect, test } from '@jest/globals';
import { Random } from '../../../../src/model/base/random.ts';
import type { Ack } from '../../../tools/socket-client.ts';
import type { Attempt, TestbedCaller } from '../clients.ts';
import type { TestbedBucket } from '../testbed.ts';
import type { DumpRow, PeerDump } from '../peer-dump.ts';
import type { PolicyChecker } from './checker.ts';
import { CounterChecker } from './counter.ts';
import { FwwChecker } from './fww.ts';
import { LwwChecker } from './lww.ts';
import { SetChecker } from './sets.ts';
import { SiblingsChecker } from './siblings.ts';

interface Options {
  readonly bucket?: TestbedBucket;
  readonly siblings?: boolean;
}

const EMPTY = { default: new Map(), first: new Map(), carts: new Map(), sums: new Map(), tags: new Map() };

/** A reference model: a single peer that applies each call immediately, so its state is always correct. */
class Model implements TestbedCaller {
  readonly name = 'client';
  readonly slot = { number: 0, generation: 0, peer: { name: 'p0' } };
  readonly rows: Record<TestbedBucket, Map<string, DumpRow>> = structuredClone(EMPTY);
  #seq = 0;

  call(event: string, key: unknown, ...rest: unknown[]): Promise<Attempt> {
    const start = ++this.#seq;
    const { bucket = 'default', siblings } = (rest.at(-1) ?? {}) as Options;
    const row = this.rows[bucket].get(String(key));
    const ack = siblings
      ? { ok: true, value: row ? [row.value] : [], context: row?.version ?? null }
      : this.#do(event, bucket, String(key), row, rest[0]);
    return Promise.resolve({ slot: 0, generation: 0, start, end: start, ack });
  }

  #do(event: string, bucket: TestbedBucket, key: string, row: DumpRow | undefined, arg: unknown): Ack {
    if (bucket === 'first' && row) return { ok: false, error: { code: 'EXISTS', message: '' } };
    const members = (row?.value ?? []) as string[];
    const values: Record<string, () => unknown> = {
      set: () => arg,
      delete: () => undefined,
      incr: () => Number(row?.value ?? 0) + Number(arg),
      decr: () => Number(row?.value ?? 0) - Number(arg),
      sadd: () => [...new Set([...members, String(arg)])],
      srem: () => members.filter((member) => member !== arg),
    };
    if (event === 'delete' && !row) return { ok: true, value: { found: false } };
    const written = { version: `writerId.${this.#seq}`, timestamp: toTimestamp(this.#seq) };
    const value = values[event]?.();
    if (value === undefined) this.rows[bucket].delete(key);
    else this.rows[bucket].set(key, { key, value, ...written });
    return { ok: true, value: written };
  }

  get snapshot(): PeerDump {
    const rows = structuredClone(this.rows);
    return { rows, siblings: new Map([...rows.carts].map(([key, { value }]) => [key, [String(value)]])) };
  }
}

const toTimestamp = (seq: number): string => seq.toString(16).padStart(16, '0');

/** Runs 4,000 successful operations of a checker against the model. */
async function exercise(
  checker: PolicyChecker,
): Promise<{ checker: PolicyChecker; snapshot: PeerDump; model: Model }> {
  const model = new Model();
  const random = Random.fromNumber(7);
  for (let i = 0; i < 4000; i++) await checker.act(model, random);
  return { checker, snapshot: model.snapshot, model };
}

function findNonEmptyRow(snapshot: PeerDump, bucket: TestbedBucket): DumpRow {
  const [row] = [...snapshot.rows[bucket].values()].filter(
    ({ value }) => value !== 0 && String(value) !== '',
  );
  if (!row) throw new Error('the bucket has no value to change');
  return row;
}

/** Returns a copy in which the first non-empty row has a new value, or is deleted if that is `undefined`. */
function change(snapshot: PeerDump, bucket: TestbedBucket, changed: (row: DumpRow) => unknown): PeerDump {
  const row = findNonEmptyRow(snapshot, bucket);
  const rows = structuredClone(snapshot.rows) as Record<TestbedBucket, Map<string, DumpRow>>;
  const value = changed(row);
  if (value === undefined) rows[bucket].delete(row.key);
  else rows[bucket].set(row.key, { ...row, value });
  return { rows, siblings: snapshot.siblings };
}

const CHECKERS: readonly [string, TestbedBucket, () => PolicyChecker][] = [
  ['lww', 'default', () => new LwwChecker()],
  ['fww', 'first', () => new FwwChecker()],
  ['counter', 'sums', () => new CounterChecker()],
  ['set', 'tags', () => new SetChecker()],
];

describe('the checkers of the kill suite', () => {
  test.each(CHECKERS)('%s: accepts a correct state and detects a lost key', async (_name, bucket, make) => {
    const { checker, snapshot } = await exercise(make());
    expect(snapshot.rows[bucket].size).toBeGreaterThan(3);
    expect(checker.check(snapshot)).toEqual([]);
    const { value } = findNonEmptyRow(snapshot, bucket);
    // Each member of a set is reported separately.
    const lost = Array.isArray(value) ? value.length : 1;
    const without = change(snapshot, bucket, () => undefined);
    expect(checker.check(without)).toHaveLength(lost);
  });

  test('pick the winner of two writes with the same timestamp', async () => {
    const checker = new LwwChecker();
    const random = { integer: () => 1, float: () => 1 } as unknown as Random;
    const write = async (writerId: string): Promise<DumpRow> => {
      const version = `${writerId}.1`;
      let row: DumpRow | undefined;
      const call = (_event: string, key: unknown, value: unknown): Promise<Attempt> => {
        row = { key: String(key), value, version, timestamp: toTimestamp(5) };
        return Promise.resolve({ slot: 0, generation: 0, start: 1, end: 1, ack: { ok: true, value: row } });
      };
      await checker.act({ name: writerId, call } as unknown as TestbedCaller, random);
      if (!row) throw new Error('nothing was written');
      return row;
    };
    const winner = await write('b');
    const loser = await write('a');
    const checkRow = (row: DumpRow): string[] =>
      checker.check({ rows: { ...EMPTY, default: new Map([[row.key, row]]) }, siblings: new Map() });
    expect(checkRow(winner)).toEqual([]);
    expect(checkRow(loser)).toHaveLength(1);
  });

  test('detect a forged value', async () => {
    for (const [, bucket, make] of CHECKERS.slice(0, 3)) {
      const { checker, snapshot } = await exercise(make());
      expect(checker.check(change(snapshot, bucket, () => 'forged'))).toHaveLength(1);
    }
  });

  test('detect a counter that is off by one', async () => {
    const { checker, snapshot } = await exercise(new CounterChecker());
    for (const by of [-1, 1]) {
      const offByOne = change(snapshot, 'sums', ({ value }) => Number(value) + by);
      expect(checker.check(offByOne)).toHaveLength(1);
    }
  });

  test('detect resurrected keys and members', async () => {
    const lww = await exercise(new LwwChecker());
    const before = lww.snapshot.rows.default;
    for (let i = 0; i < 500; i++) await lww.checker.act(lww.model, Random.fromNumber(i));
    const after = lww.model.snapshot;
    const gone = [...before].filter(([key]) => !after.rows.default.has(key));
    expect(gone.length).toBeGreaterThan(0);
    const rows = { ...after.rows, default: new Map([...after.rows.default, ...gone]) };
    expect(lww.checker.check({ ...after, rows })).toHaveLength(gone.length);

    const sets = await exercise(new SetChecker());
    const back = change(sets.snapshot, 'tags', ({ value }) => [
      ...(value as string[]),
      ...listMissingMembers(value as string[]),
    ]);
    expect(sets.checker.check(back).join()).toMatch(/of p0 \d+ was removed and is back/);
  });

  describe('siblings', () => {
    let siblings: Awaited<ReturnType<typeof exercise>>;
    beforeEach(async () => {
      siblings = await exercise(new SiblingsChecker());
    });

    const getFirstCart = () => {
      const carts = siblings.snapshot.siblings;
      const [key = ''] = carts.keys();
      return { key, contents: carts.get(key) ?? [] };
    };
    const withValues = (values: (old: readonly string[]) => string[]): PeerDump => {
      const { key, contents: old } = getFirstCart();
      return { ...siblings.snapshot, siblings: new Map([...siblings.snapshot.siblings, [key, values(old)]]) };
    };

    test('accepts a correct state', () => {
      expect(siblings.checker.check(siblings.snapshot)).toEqual([]);
    });

    test('detects a lost value and a forged value', () => {
      expect(siblings.checker.check(withValues(() => []))).toMatchObject([expect.stringContaining('lost')]);
      expect(siblings.checker.check(withValues((old) => [...old, 'forged']))).toMatchObject([
        expect.stringContaining('never written'),
      ]);
    });

    test('detects a superseded value', async () => {
      const { key, contents } = getFirstCart();
      const [old = ''] = contents;
      const now = (): unknown => siblings.model.rows.carts.get(key)?.value;
      const hasNewValue = (): boolean => now() !== old && now() !== undefined;
      for (let i = 0; !hasNewValue(); i++) {
        await siblings.checker.act(siblings.model, Random.fromNumber(i));
      }
      const { rows, siblings: values } = siblings.model.snapshot;
      const back = new Map([...values, [key, [old, String(now())]]]);
      expect(siblings.checker.check({ rows, siblings: back })).toMatchObject([expect.stringContaining(old)]);
    });
  });
});

/** Returns the set members that only peer p0 adds and that are currently missing from the set. */
const listMissingMembers = (members: readonly string[]): string[] =>
  Array.from({ length: 12 }, (_, i) => `of p0 ${i}`).filter((member) => !members.includes(member));

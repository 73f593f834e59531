import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { MAX_CAUSES } from '../../../../src/model/causal-dependencies.ts';
import { validateMetas } from '../../../../src/protocol/frame/entry-metadata-codec.ts';
import type { LocalOp } from '../../../../src/model/write-op.ts';
import { counter, counterValue, parseTotalValue } from '../../../../src/model/policies/counter.ts';
import { formatTotal, parseTotal } from '../../../../src/model/policies/counter-total.ts';
import { type Stamp, STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { fold, type ModelReplica, ModelCluster } from './world.ts';

const WRITER_ID = 'o'.repeat(21) as WriterId;
const OTHER = 'p'.repeat(21) as WriterId;
const STATE = { writerId: WRITER_ID, firstSeq: 1, vector: new VersionVector(), droppedUpTo: STAMP_ZERO };
const incrementBy = (increment: number): LocalOp => ({ key: 'k', increment });
/** Builds a counter entry. `value` is the JSON text `[total, amount counted before the store was opened]`. */
const total = (value: string, writerId = WRITER_ID, seq = 1, context?: VersionVector): Entry =>
  sealEntry({
    key: 'k',
    writerId,
    seq,
    stamp: BigInt(seq) as Stamp,
    value,
    ...(context ? { context } : {}),
  });
const readOnAllReplicas = (world: ModelCluster): number[] =>
  world.replicas.map((replica) => counterValue(world.cell(replica, 'k')));
const refused = (code: string): object => expect.objectContaining({ code });

describe('a counter', () => {
  test('is the sum of the totals of all writer ids', () => {
    expect(counterValue([])).toBe(0);
    expect(counterValue([total('[3,0]'), total('[-1,5]', OTHER)])).toBe(2);
    expect(parseTotalValue('[3,0]')).toBe(3);
  });

  test('records the amount counted before the store was opened', () => {
    const held = total('[3,1]', WRITER_ID, 5);
    const sameRun = counter.prepare([held], incrementBy(2), { ...STATE, firstSeq: 5 });
    const reopened = counter.prepare([held], incrementBy(2), { ...STATE, firstSeq: 6 });
    expect(parseTotal(sameRun?.value ?? '')).toEqual({ total: 5, base: 1, takenOver: [] });
    expect(parseTotal(reopened?.value ?? '')).toEqual({ total: 5, base: 3, takenOver: [] });
  });

  test('a total rewritten under a new writer id includes the earlier amount, until the old id sends a newer total', () => {
    const rewritten = counter.rewrite(total('[7,4]', WRITER_ID, 9), { ...STATE, firstSeq: 8 });
    expect(rewritten.context?.toText()).toBe(`${WRITER_ID}:1-7;`);
    const cell = [total(rewritten.value ?? '', OTHER, 1, rewritten.context)];
    expect(counterValue(cell)).toBe(7);
    // The rewritten total already includes the earlier total (4) from the old writer id, so 4 is not added
    // again. A newer total (40) from the old writer id replaces that 4.
    const withEarlierTotal = fold(counter, [total('[4,0]', WRITER_ID, 6), ...cell]);
    expect(counterValue(withEarlierTotal)).toBe(7);
    expect(counterValue([...cell, total('[40,4]', WRITER_ID, 9)])).toBe(43);
  });

  test('a delete supersedes the earlier totals of each writer id, even those that have not arrived', () => {
    const world = new ModelCluster(counter, 2);
    const [a, b] = world.replicas as [ModelReplica, ModelReplica];
    const first = world.write(a, incrementBy(1));
    const second = world.write(a, incrementBy(1));
    if (second) world.receive(b, second);
    const removed = world.write(b, { key: 'k', value: null });
    expect(removed?.context?.toText()).toBe(`${a.writerId}:1-2;`);
    if (first) world.receive(b, first);
    expect(counterValue(world.cell(b, 'k'))).toBe(0);
  });

  test('a forged context with gaps gives the same result in any order of arrival', () => {
    const context = new VersionVector([[WRITER_ID, [2, 2]]]);
    const removed = sealEntry({
      key: 'k',
      writerId: OTHER,
      seq: 1,
      stamp: 9n as Stamp,
      value: null,
      context,
    });
    const first = total('[1,0]');
    const second = total('[2,0]', WRITER_ID, 2);
    expect(fold(counter, [removed, first, second])).toEqual([removed]);
    expect(fold(counter, [second, first, removed])).toEqual([removed]);
  });

  test('an increment that is concurrent with a delete keeps only its own amount', () => {
    const world = new ModelCluster(counter, 2);
    const [a, b] = world.replicas as [ModelReplica, ModelReplica];
    world.write(a, incrementBy(5));
    world.sync(a, b, Infinity);
    world.write(b, { key: 'k', value: null });
    world.write(a, incrementBy(1));
    world.heal();
    expect(readOnAllReplicas(world)).toEqual([1, 1]);
    world.write(a, { key: 'k', value: null });
    expect(world.write(a, { key: 'k', value: null })).toBeUndefined();
    world.write(a, incrementBy(2));
    world.heal();
    expect(readOnAllReplicas(world)).toEqual([2, 2]);
  });

  test('rejects values, contexts and unsafe integers', () => {
    const largest = total(`[${Number.MAX_SAFE_INTEGER},0]`, OTHER);
    expect(() => counter.prepare([], { key: 'k', value: '1' }, STATE)).toThrow(
      refused('UNSUPPORTED_BY_POLICY'),
    );
    const context = { dots: new VersionVector(), stamp: 0n as Stamp };
    expect(() => counter.prepare([largest], { key: 'k', value: null, context }, STATE)).toThrow(
      refused('UNSUPPORTED_BY_POLICY'),
    );
    expect(() => counter.prepare([largest], incrementBy(1), STATE)).toThrow(refused('VALUE_INVALID'));
    expect(() => counter.prepare([], incrementBy(0.5), STATE)).toThrow(refused('VALUE_INVALID'));
    expect(() => counter.prepare([], incrementBy(2 ** 53), STATE)).toThrow(refused('VALUE_INVALID'));
    expect(counterValue([largest, total(`[${Number.MAX_SAFE_INTEGER},0]`)])).toBe(
      2 * Number.MAX_SAFE_INTEGER,
    );
    const low = total(`[${Number.MIN_SAFE_INTEGER},${Number.MAX_SAFE_INTEGER}]`);
    expect(() => counter.prepare([low], incrementBy(1), STATE)).toThrow(refused('VALUE_INVALID'));
    expect(counter.prepare([largest], incrementBy(-1), STATE)).toBeDefined();
  });

  test('a malformed total is treated as 0 and does not block increments', async () => {
    const hostile = [
      '',
      '1',
      '{}',
      '[1]',
      '[1,2,3]',
      '[1.5,0]',
      '["1",0]',
      '[1,null]',
      '[9007199254740992,0]',
      '[1,2,[]',
    ];
    hostile.push(
      '[1,0,[["x",1,1]]]',
      `[1,0,[["${WRITER_ID}",1]]]`,
      '[1,0,[],0]',
      `[1,0]${' '.repeat(20_000)}`,
    );
    for (const text of hostile) {
      expect(counterValue([total(text)])).toBe(0);
      const next = counter.prepare([total(text)], incrementBy(1), STATE)?.value ?? '';
      expect(parseTotal(next)).toMatchObject({ total: 1, base: 0, takenOver: [] });
    }
    await fc.assert(
      fc.property(fc.string(), (text) => {
        expect(Number.isSafeInteger(parseTotalValue(text))).toBe(true);
      }),
    );
  });

  test('a total round-trips through its JSON form', async () => {
    const former = fc.record({
      writerId: fc.constantFrom(WRITER_ID, OTHER),
      seq: fc.maxSafeNat(),
      total: fc.maxSafeInteger(),
    });
    const arbitrary = fc.record({
      total: fc.maxSafeInteger(),
      base: fc.maxSafeInteger(),
      takenOver: fc.array(former),
    });
    await fc.assert(
      fc.property(arbitrary, (value) => {
        expect(parseTotal(formatTotal(value))).toEqual(value);
      }),
    );
  });
});

describe('a reissued total', () => {
  const reissue = (entry: Entry, cell = [entry]): Entry => {
    const { value, context } = counter.rewrite(entry, { ...STATE, firstSeq: 8 }, cell);
    return total(value ?? '', OTHER, 20, context);
  };
  const original = total('[7,4,[],[],0,"run"]', WRITER_ID, 9);

  test('replaces the totals of its run, but not those of a copy of the store', () => {
    const reissued = reissue(original);
    expect(counterValue([original, reissued])).toBe(7);
    expect(counterValue([total('[5,4,[],[],0,"run"]', WRITER_ID, 8), reissued])).toBe(7);
    expect(counterValue([total('[5,4,[],[],0,"copy"]', WRITER_ID, 8), reissued])).toBe(8);
  });

  test.each<[string, LocalOp, number]>([
    ['an increment', incrementBy(1), 8],
    ['a restore', { key: 'k', increment: 100, resets: [] }, 100],
  ])('still replaces them after %s', (_name, op, expected) => {
    const next = counter.prepare([original, reissue(original)], op, { ...STATE, writerId: OTHER });
    expect(counterValue([original, total(next?.value ?? '', OTHER, 21)])).toBe(expected);
  });

  test.each([
    ['before the start', total('[3,0]', WRITER_ID, 6), 4],
    ['since the start', total('[6,4]', WRITER_ID, 8), 1],
  ])('does not bring back a deleted total from %s', (_name, deleted, expected) => {
    const content = counter.prepare([deleted], { key: 'k', value: null }, { ...STATE, writerId: OTHER });
    const tombstone = sealEntry({ ...total('', OTHER, 10), ...content });
    const reissued = reissue(original, [original, tombstone]);
    expect(counterValue([tombstone, reissued])).toBe(expected);
    expect(counterValue([reissued])).toBe(expected);
  });
});

test('the delete of a large counter lists the newest totals, within the limits on metadata', () => {
  const cell = Array.from({ length: 1000 }, (_, i) =>
    total('[1,0]', String(i).padStart(21, 'w') as WriterId),
  );
  const meta = counter.prepare(cell, { key: 'k', value: null }, STATE)?.meta;
  const listed = meta?.deletedTotals?.map(([writerId]) => writerId);
  expect(listed).toContain(cell.at(-400)?.writerId);
  expect(listed).not.toContain(cell[0]?.writerId);
  const longestCause = [OTHER, 2 ** 52, 2 ** 52, 2 ** 43] as const;
  const causes = Array.from({ length: MAX_CAUSES }, () => longestCause);
  expect(() => validateMetas([{ ...meta, causes }])).not.toThrow();
});

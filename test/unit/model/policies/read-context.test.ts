import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import type { WriteContext } from '../../../../src/model/write-op.ts';
import {
  contextFromText,
  contextToText,
  buildReadContext,
  MAX_LISTED_SIBLINGS,
} from '../../../../src/model/policies/client-causal-context.ts';
import { siblings } from '../../../../src/model/policies/siblings.ts';
import { type Stamp, STAMP_ZERO, createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

const id = (n: number): WriterId => String(n).padStart(21, 'w') as WriterId;
const OWN = id(0);
const LAST_STAMP = (2n ** 64n - 2n) as Stamp;

const entry = (writer: number, seq: number, context?: VersionVector): Entry =>
  sealEntry({ key: 'k', writerId: id(writer), seq, stamp: createStamp(writer + seq), value: '1', context });
const concurrent = (count: number, seq = 1): Entry[] =>
  Array.from({ length: count }, (_, i) => entry(i + 1, seq));
const rejected = (code: string): object => expect.objectContaining({ code });

/**
 * Prepares a write on a peer that stores `cell`. The peer has also received all earlier writes from the
 * writers in `cell`.
 */
function prepare(cell: Cell, context: WriteContext, value: string | null = '2') {
  const vector = new VersionVector([
    [OWN, [1, 9]],
    ...cell.map(({ writerId, seq }) => [writerId, [1, seq]] as const),
  ]);
  const writer = { writerId: OWN, firstSeq: 1, vector, droppedUpTo: STAMP_ZERO };
  return siblings.prepare(
    cell,
    { key: 'k', value, context: contextFromText(contextToText(context)) },
    writer,
  );
}

describe('a forged context', () => {
  const cell = [entry(1, 5)];
  const honest = buildReadContext(cell);
  const withDots = (writerId: WriterId, set: number[]): WriteContext => {
    const dots = honest.dots.clone();
    dots.addAll(writerId, set);
    return { ...honest, dots };
  };

  test('is rejected if its stamp is later than the stamps of the writes that it lists', () => {
    expect(() => prepare(cell, { ...honest, stamp: LAST_STAMP })).toThrow(rejected('ARGUMENT_INVALID'));
    const empty = { dots: new VersionVector(), stamp: LAST_STAMP };
    expect(() => prepare(cell, empty)).toThrow(rejected('ARGUMENT_INVALID'));
  });

  test('does not move the clock if the peer cannot check its stamp', () => {
    const uncheckable = { ...withDots(OWN, [3, 3]), stamp: LAST_STAMP };
    expect(prepare(cell, uncheckable)?.above).toBe(honest.stamp);
    expect(prepare(cell, { ...honest, stamp: STAMP_ZERO })?.above).toBe(honest.stamp);
  });

  test.each([
    ['future writes of this peer', OWN, [10, 10]],
    ['future writes of another peer', id(1), [6, Number.MAX_SAFE_INTEGER]],
    ['a writer that does not exist', id(99), [1, 1]],
  ])('is rejected if it names %s', (_, writerId, set) => {
    for (const value of ['2', null]) {
      expect(() => prepare(cell, withDots(writerId, set), value)).toThrow(rejected('CATCHING_UP'));
    }
  });

  test('cannot add the writes of other keys to the history of this key', () => {
    const content = prepare(cell, withDots(OWN, [1, 1, 3, 3]));
    expect(content?.context?.toText()).toBe(`${id(1)}:1-5;`);
  });
});

describe('the context of a read', () => {
  test('stays under 2 KB for any history and any number of siblings', () => {
    const history = new VersionVector(concurrent(4000).map(({ writerId }) => [writerId, [1, 1]]));
    const cells = [[entry(5000, 1, history)], concurrent(MAX_LISTED_SIBLINGS, 1e9), concurrent(10_000)];
    for (const cell of cells) {
      const text = contextToText(buildReadContext(cell));
      expect(text.length).toBeLessThan(2000);
    }
  });

  test('replaces all of many siblings, but not a write made after the read', () => {
    const cell = concurrent(50);
    const content = prepare(cell, buildReadContext(cell.slice(0, 49)));
    const superseded = content?.context ?? new VersionVector();
    const surviving = cell.filter((held) => !superseded.covers(held));
    expect(surviving).toEqual([cell[49]]);
  });

  test('is rejected for a key with many siblings if the peer has an extra older sibling or lacks one', () => {
    const cell = concurrent(50);
    expect(() => prepare(cell, buildReadContext(cell.slice(1)))).toThrow(rejected('PRECONDITION_FAILED'));
    expect(() => prepare(cell.slice(1), buildReadContext(cell))).toThrow(rejected('PRECONDITION_FAILED'));
  });
});

import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import type { PutOp } from '../../../../src/model/write-op.ts';
import { MAX_CAUSAL_INTERVALS } from '../../../../src/model/policies/causal-merge.ts';
import { buildReadContext } from '../../../../src/model/policies/client-causal-context.ts';
import { siblings } from '../../../../src/model/policies/siblings.ts';
import { STAMP_ZERO, createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

const id = (name: string): WriterId => name.padStart(21, '-') as WriterId;
const OURS = id('ours');
const HONEST = id('friend');
const FORGER = id('liar');
const UNKNOWN = id('stranger');
/** Returns `count` intervals that contain only the odd sequence numbers: 1, 3, 5 and so on. */
const gaps = (count: number): number[] =>
  Array.from({ length: count }, (_, i) => [2 * i + 1, 2 * i + 1]).flat();
const forgeContext = (count: number): VersionVector => new VersionVector([[UNKNOWN, gaps(count)]]);

function entry(writerId: WriterId, seq: number, value: string | null, context?: VersionVector): Entry {
  return sealEntry({
    key: 'k',
    writerId,
    seq,
    stamp: createStamp(seq),
    value,
    ...(context ? { context } : {}),
  });
}

const valid = entry(HONEST, 2, '"sound"', new VersionVector([[HONEST, [1, 1]]]));
const forged = entry(FORGER, 1, '"forged"', forgeContext(MAX_CAUSAL_INTERVALS));
const vector = new VersionVector([
  [OURS, [1, 9]],
  [HONEST, [1, 2]],
  [FORGER, [1, 1]],
]);
const state = { writerId: OURS, firstSeq: 1, vector, droppedUpTo: STAMP_ZERO };

/** Applies a local operation to the entries of a key, and returns the new entries. */
function applyOp(cell: Cell, op: PutOp): Cell {
  const content = siblings.prepare(cell, op, state);
  if (!content) throw new Error('there was nothing to write');
  const { value, context } = content;
  const written = {
    key: 'k',
    writerId: OURS,
    seq: 10,
    stamp: createStamp(9),
    value,
    ...(context ? { context } : {}),
  };
  return siblings.admit(cell, sealEntry(written)) ?? cell;
}

const put: PutOp = { key: 'k', value: '"new"' };
const remove: PutOp = { key: 'k', value: null };
const parseValue = (value: string | null): unknown => (value === null ? null : JSON.parse(value));
const parseValues = (cell: Cell): unknown[] => cell.map(({ value }) => parseValue(value));
const refused = expect.objectContaining({ code: 'INVALID_STATE' }) as object;

describe('a key with a forged history that exceeds the context limit', () => {
  test('accepts a write, which supersedes everything except the forged entry', () => {
    for (const context of [undefined, buildReadContext([valid, forged])]) {
      const op = context ? { ...put, context } : put;
      const cell = applyOp([valid, forged], op);
      expect(parseValues(cell)).toEqual(['forged', 'new']);
      expect(cell.at(-1)?.context?.covers(forged)).toBe(false);
    }
  });

  test('still supersedes an old write that arrives after its successor was overwritten', () => {
    const first = entry(HONEST, 1, '"first"');
    const [, next] = applyOp([valid, forged], put);
    expect(siblings.admit([next as Entry], first)).toBeUndefined();
  });

  test('supersedes the forged entry if its history fits in the context', () => {
    const small = entry(FORGER, 1, '"forged"', forgeContext(MAX_CAUSAL_INTERVALS - 2));
    expect(parseValues(applyOp([valid, small], put))).toEqual(['new']);
    expect(parseValues(applyOp([valid, small], remove))).toEqual([null]);
  });

  test('rejects a delete that cannot remove the forged value, but accepts a delete of only the valid value', () => {
    expect(() => siblings.prepare([valid, forged], remove, state)).toThrow(refused);
    const context = buildReadContext([valid]);
    expect(parseValues(applyOp([valid, forged], { ...remove, context }))).toEqual(['forged', null]);
    const both = buildReadContext([valid, forged]);
    expect(() => siblings.prepare([valid, forged], { ...remove, context: both }, state)).toThrow(refused);
  });

  test('replaces a value whose context lists many writes that this peer has not received', () => {
    const longHistory = entry(HONEST, 2, '1', forgeContext(756));
    const context = buildReadContext([longHistory]);
    const cell = applyOp([longHistory], { ...put, context });
    expect(parseValues(cell)).toEqual(['new']);
  });
});

import { expect, jest, test } from '@jest/globals';
import { type JsHeap, MIB } from '../../../src/runtime/js-heap.ts';
import { estimateParsedBytes, findMemoryError } from '../../../src/services/parse-memory.ts';

const createHeap = (usedMib: number) =>
  ({
    maxBytes: 100 * MIB,
    readUsedBytes: () => usedMib * MIB,
    onCollected: () => () => undefined,
    collect: jest.fn(() => Promise.resolve()),
  }) satisfies JsHeap;

test('the brackets inside a string cost nothing', () => {
  const text = JSON.stringify(['[{"a":[]},\\'.repeat(1000), '[[[']);
  expect(estimateParsedBytes(text)).toBe(estimateParsedBytes('["",""]'));
});

test.each([
  { parsedMib: 20, usedMib: 50, code: undefined },
  { parsedMib: 30, usedMib: 50, code: 'OVERLOADED' },
  { parsedMib: 60, usedMib: 0, code: 'TOO_LARGE' },
  { parsedMib: 1, usedMib: 100, code: undefined },
])('$parsedMib MiB with $usedMib of 100 MiB in use give $code', ({ parsedMib, usedMib, code }) => {
  expect(findMemoryError(parsedMib * MIB, createHeap(usedMib))?.code).toBe(code);
});

test('a refusal collects the garbage, so that a retry can succeed', () => {
  const heap = createHeap(90);
  findMemoryError(10 * MIB, heap);
  expect(heap.collect).toHaveBeenCalledTimes(1);
});

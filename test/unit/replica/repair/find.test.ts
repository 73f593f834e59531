import { expect, test } from '@jest/globals';
import { encodeMessage } from '../../../../src/protocol/codec.ts';
import { op } from '../builders.ts';
import { RepairPeer, runUntilIdle } from './sides.ts';

const KEYS = 100_000;
const SLICE = 1000;

test('finds one difference in 100,000 keys within 4 round trips and 4 KB', () => {
  const a = new RepairPeer('A');
  for (let first = 1; first <= KEYS; first += SLICE) {
    const seqs = Array.from({ length: SLICE }, (_, i) => first + i);
    a.applyWrites(...seqs.map((seq) => op('x', seq, seq, `key-${seq}`)));
  }
  const b = new RepairPeer('B', 'lww', a);
  a.forceEntries('key-77777', op('x', 77_777, 77_777, 'key-77777', 'another value'));
  let bytes = 0;
  let requests = 0;
  a.start('verify');
  runUntilIdle(a, b, (from, message) => {
    bytes += encodeMessage(message).length;
    if (from === a) requests++;
  });
  expect(a.lastReport).toMatchObject({ outcome: 'done', roundTrips: requests, bytes, blocks: 1, listed: 16 });
  expect(a.lastReport.examples).toEqual([expect.objectContaining({ key: 'key-77777', kind: 'content' })]);
  expect(requests).toBeLessThanOrEqual(4);
  // The traffic should stay below 4 KB even with a million keys. That many keys would need 15 more top-level
  // hash blocks of 8 bytes each, so subtract those bytes from the limit.
  expect(bytes).toBeLessThan(4096 - 15 * 8);
});

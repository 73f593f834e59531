import { expect, test } from '@jest/globals';
import { explainOutcome, judgeTracedWrite, listHistory } from '../../../console/data/conflicts.ts';
import type { Explained } from '../../../console/data/key-state.ts';

const write = (peer: string, time: number) => ({
  version: `${peer}.${time}`,
  timestamp: String(time).padStart(16, '0'),
  time,
  writerId: peer,
  peer: { id: peer, name: peer },
  received: null,
});
const replaced = (peer: string, time: number) => ({
  ...write(peer, time),
  preview: '1',
  bytes: 1,
  replacedAt: 0,
});
const explain = (
  policy: Explained['policy'],
  writes: Explained['writes'],
  earlier: Explained['replaced'] = [],
): Explained => ({
  bucket: 'b',
  key: 'k',
  policy,
  writes,
  replaced: earlier,
  more: false,
});

/** A write of peer2 that all three peers have, or have superseded. */
const TRACED = {
  bucket: 'b',
  key: 'k',
  version: 'peer2.1000',
  by: 'peer2',
  writtenAt: 1000,
  replicas: 3,
  ms: null,
};
const LATER = write('peer1', 3000);

test('the history follows the times of writing, and keeps a delete whose tombstone is collected', () => {
  const loser = { ...replaced('peer2', 1000), deletedBy: LATER };
  for (const writes of [[], [{ ...LATER, deleted: true as const }]]) {
    expect(listHistory(explain('lww', writes, [loser]))).toMatchObject([
      { time: 1000 },
      { time: 3000, deleted: true },
    ]);
  }
  expect(explainOutcome(explain('lww', [], [loser]), loser).sentence).toMatch(
    /^Replaced by a delete that peer1/,
  );
});

test('in an fww bucket, a write loses to an earlier one', () => {
  const loser = replaced('peer2', 5000);
  expect(explainOutcome(explain('fww', [LATER], [loser]), loser).sentence).toBe(
    'Lost to a write that peer1 made 2 s earlier: in this bucket, the first write wins.',
  );
});

test.each([
  ['the loser', 'peer2', [replaced('peer2', 1000)]],
  ['the winner, which never held it', 'peer1', []],
])('the peer of %s finds a write lost if the winner has not seen it', (_, self, earlier) => {
  const lost = { ...TRACED, replicas: 2, unrecordedAt: ['peer1'] };
  expect(judgeTracedWrite(lost, explain('lww', [LATER], earlier), self, 3)?.sentence).toBe(
    'Lost to a write that peer1 made 2 s later: in this bucket, the last write wins.',
  );
});

test('the winner is the next write, not the current one', () => {
  const explained = explain('lww', [write('peer3', 9000)], [replaced('peer1', 3000), replaced('peer1', 500)]);
  expect(judgeTracedWrite(TRACED, explained, 'peer1', 3)?.winner?.time).toBe(3000);
});

test('a sibling is replaced by the write that resolves it, not by the other sibling', () => {
  const first = { ...replaced('peer2', 1000), replacedAt: 9001 };
  const resolving = { ...write('peer3', 9000), received: { at: 9001, via: 'push' as const } };
  const explained = explain('siblings', [resolving], [replaced('peer1', 3000), first]);
  expect(explainOutcome(explained, first).winner).toBe(resolving);
});

test.each([
  ['that the next writer has seen', 'lww', { unrecordedAt: ['peer3'] }, 'replaced'],
  ['that is older than all records of arrivals', 'lww', { by: null, unrecordedAt: ['peer1'] }, 'replaced'],
  ['of a record', 'record', { unrecordedAt: ['peer1'] }, 'merged'],
  ['that is still on its way', 'lww', { replicas: 1 }, undefined],
  ['that is current', 'lww', { version: LATER.version }, undefined],
  ['to a counter', 'counter', {}, undefined],
] as const)('a write %s has not lost', (_, policy, fields, verdict) => {
  expect(judgeTracedWrite({ ...TRACED, ...fields }, explain(policy, [LATER]), 'peer1', 3)?.verdict).toBe(
    verdict,
  );
});

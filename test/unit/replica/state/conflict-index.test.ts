import { expect, test } from '@jest/globals';
import { op, TestReplica } from '../builders.ts';

test('counts a losing remote write as one conflict, and does not count winners or duplicates', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  const older = op('a', 1, 1, 'k');
  const newer = op('b', 1, 2, 'k');
  subject.receiveWrites(link, newer, newer, older, older, op('a', 2, 3, 'k'));
  expect(subject.replica.core.counters).toMatchObject({ pushesDuplicate: 2, conflicts: 1 });
});

import { expect, test } from '@jest/globals';
import { op, Subject } from '../builders.js';

test('a write of another peer that loses is counted once; one that wins, or comes twice, is not', () => {
  const subject = new Subject();
  const link = subject.meet('A');
  const [older, newer] = [op('a', 1, 1, 'k'), op('b', 1, 2, 'k')];
  subject.learn(link, newer, newer, older, older, op('a', 2, 3, 'k'));
  expect(subject.replica.core.counters).toMatchObject({ pushesDuplicate: 2, conflicts: 1 });
});

/** Each case counts what remains after its subject is gone. A fix must add a wait for its clean-up here. */
import { expect } from '@jest/globals';
import { BUCKET, op, push, TestReplica } from '../../unit/replica/builders.js';
import { describeKnownIssue } from './known-issue.js';

describeKnownIssue('the number of ids of departed writers without any key', 0, () => {
  const subject = new TestReplica({ durable: true });
  const link = subject.connect('B');
  const write = op('a', 1, 0, 'k');
  const tombstone = op('a', 2, 1, 'k', null);
  subject.receive(link, push(write, tombstone));
  subject.advance(120_000);
  expect(subject.storage.get(BUCKET, 'k')).toEqual([]);
  return subject.bucket.vector.size;
});

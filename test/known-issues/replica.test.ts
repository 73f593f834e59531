import { expect } from '@jest/globals';
import { FeedReader } from '../../src/services/watch/feed-reader.js';
import { BUCKET, TestReplica } from '../unit/replica/builders.js';
import { describeKnownIssue } from './known-issue.js';

function renew(subject: TestReplica, key: string): void {
  subject.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key, touch: true }] }] });
}

describeKnownIssue('whether a feed page splits a batch that was renewed 3 MiB later', false, () => {
  const subject = new TestReplica();
  subject.write(['x', 'batch'], ['y', 'batch']);
  for (let i = 0; i < 48; i++) subject.write([`filler${i}`, 'v'.repeat(64 * 1024)]);
  renew(subject, 'x');
  const { rows } = new FeedReader(subject.bucket, '', 'start').read({
    view: subject.storage,
    bucket: subject.bucket,
    vectorRollbacks: 0,
    expiries: { emittedUpTo: 0, lastExpiredAt: 0 },
    now: () => 0,
  });
  const keys = rows.map(({ key }) => key);
  return keys.includes('x') !== keys.includes('y');
});

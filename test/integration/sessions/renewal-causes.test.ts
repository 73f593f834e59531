import { expect, test } from '@jest/globals';
import type { Dependencies, EntryMeta } from '../../../src/model/entry-metadata.js';
import { BUCKET, op, push, TestReplica, writerId } from '../../unit/replica/builders.js';

// A dependency is a writer id, followed by the first and the last sequence number of a range of its writes.
const CAUSES: Dependencies = [[writerId('a'), 1, 1]];
const ORIGINAL = [writerId('b'), 1, 2];

function renew(subject: TestReplica): EntryMeta | undefined {
  subject.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'index', touch: true }] }] });
  return subject.storage.get(BUCKET, 'index').at(-1)?.meta;
}

test('each renewal keeps the causes of the value, even if they have not arrived', () => {
  const subject = new TestReplica();
  subject.receive(subject.connect('B'), push({ ...op('b', 2, 0, 'index'), meta: { after: CAUSES } }));
  const expected = { after: [ORIGINAL, ...CAUSES], inherited: 2 };
  expect(renew(subject)).toMatchObject(expected);
  expect(renew(subject)).toMatchObject(expected);
});

test('a renewal depends on the earlier writes of the original writer', () => {
  const subject = new TestReplica();
  subject.receive(subject.connect('B'), push(op('b', 2, 0, 'index')));
  expect(renew(subject)?.after).toEqual([ORIGINAL]);
});

test('a renewal by the original writer records nothing', () => {
  const subject = new TestReplica();
  subject.write(['index', 'v']);
  expect(renew(subject)).not.toHaveProperty('after');
});

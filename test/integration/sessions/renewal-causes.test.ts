import { expect, test } from '@jest/globals';
import type { Cause, EntryMeta } from '../../../src/model/entry-metadata.ts';
import { BUCKET, EPOCH, op, push, TestReplica, writerId } from '../../unit/replica/builders.ts';

const RECENT: Cause = [writerId('a'), 1, 1, EPOCH];
const ENDED: Cause = [writerId('c'), 1, 1, EPOCH - 600_000];

function renew(subject: TestReplica): EntryMeta | undefined {
  subject.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'index', touch: true }] }] });
  return subject.storage.get(BUCKET, 'index').at(-1)?.meta;
}

test('each renewal keeps the recent causes of the value, even if they have not arrived', () => {
  const subject = new TestReplica();
  const meta = { causes: [RECENT, ENDED] };
  subject.receive(subject.connect('B'), push({ ...op('b', 2, 0, 'index'), meta }));
  expect(renew(subject)?.causes).toEqual([RECENT]);
  expect(renew(subject)?.causes).toEqual([RECENT]);
});

test('the renewal of a value without causes records nothing', () => {
  const subject = new TestReplica();
  subject.write(['index', 'v']);
  expect(renew(subject)).not.toHaveProperty('causes');
});

import { expect, test } from '@jest/globals';
import { toDiskError } from '../../../src/storage/disk-errors.ts';

test.each(['EMFILE', 'ENFILE'])('%s blames the limit on open files, and not the disk', (code) => {
  const { hint } = toDiskError(Object.assign(new Error('too many open files'), { code }), 'data');
  expect(hint).toContain('ulimit -n');
  expect(hint).not.toContain('disk');
});

test('EACCES names the user that needs the permission', () => {
  const { hint } = toDiskError(Object.assign(new Error('permission denied'), { code: 'EACCES' }), 'data');
  expect(hint).toContain(process.geteuid ? `user ${process.geteuid()}` : 'permissions');
});

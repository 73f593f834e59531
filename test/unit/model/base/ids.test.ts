import { describe, expect, test } from '@jest/globals';
import { isBucketName, isId } from '../../../../src/model/base/ids.ts';

describe('ids and bucket names', () => {
  test('an id is 21 characters of the URL-safe alphabet', () => {
    expect(isId('V1StGXR8_Z5jdHi6B-myT')).toBe(true);
    for (const invalid of [
      '',
      'V1StGXR8_Z5jdHi6B-my',
      'V1StGXR8_Z5jdHi6B-myTT',
      'V1StGXR8 Z5jdHi6B-myT',
      21,
      null,
    ]) {
      expect(isId(invalid)).toBe(false);
    }
    expect(isId('V1StGXR8_Z5jdHi6B-my\n')).toBe(false);
  });

  test('a bucket name has 1 to 64 lower-case letters, digits, dashes or underscores', () => {
    for (const valid of ['default', 'a', '0', 'a-b_c', 'x'.repeat(64)]) {
      expect(isBucketName(valid)).toBe(true);
    }
    for (const invalid of ['', '_a', '-a', 'A', 'a b', 'x'.repeat(65), 'a\n', undefined]) {
      expect(isBucketName(invalid)).toBe(false);
    }
  });
});

import { describe, expect, test } from '@jest/globals';
import { ERROR_CODES, RumeurError, toRumeurError } from '../../../../src/model/base/errors.ts';

describe('errors', () => {
  test('an error keeps its code, hint and cause', () => {
    const cause = new Error('disk');
    const error = new RumeurError('DISK_FULL', 'no room', { hint: 'make room', cause });
    expect(error.toBody()).toEqual({
      code: 'DISK_FULL',
      message: 'no room',
      hint: 'make room',
      retryable: true,
    });
    expect(error.cause).toBe(cause);
    expect(toRumeurError(error)).toBe(error);
  });

  test('marks exactly the temporary failures as retryable', () => {
    const retryable = ERROR_CODES.filter((code) => new RumeurError(code, 'x').toBody().retryable === true);
    expect(retryable).toEqual([
      'BUCKET_UNAVAILABLE',
      'DISK_FULL',
      'DISK_FAILED',
      'MEMORY_FULL',
      'OVERLOADED',
      'RATE_LIMITED',
      'NOT_LEADER',
      'CATCHING_UP',
      'SESSION_BEHIND',
      'KEY_LOCKED',
      'TRANSACTION_ABORTED',
      'IN_USE',
    ]);
  });

  test('converts other errors to INTERNAL and keeps their cause', () => {
    const thrown = new TypeError('x is not a function');
    const error = toRumeurError(thrown);
    expect(error.toBody()).toEqual({ code: 'INTERNAL', message: 'x is not a function' });
    expect(error.cause).toBe(thrown);
    expect(toRumeurError('text').message).toBe('text');
  });
});

test('an error without a message, as for a name whose addresses all refuse, is described by its code', () => {
  const refused = Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' });
  expect(toRumeurError(refused).message).toBe('ECONNREFUSED');
});

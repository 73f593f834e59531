import { describe, expect, test } from '@jest/globals';
import { describeCall } from '../../../../src/client/cluster/call-route.ts';
import {
  canReplay,
  classifyError,
  isPeerFailure,
  toUnknownOutcome,
} from '../../../../src/client/cluster/retry-rules.ts';
import { ERROR_CODES, type ErrorCode, RumeurError } from '../../../../src/model/base/errors.ts';
import type { OperationName } from '../../../../src/contract/operations/operation-map.ts';
import { ERROR_TABLE } from '../../../../src/model/base/error-table.ts';

const createError = (code: ErrorCode, details?: Record<string, unknown>) =>
  new RumeurError(code, 'text', { details });
const route = (name: OperationName, options = {}) => describeCall(name, ['k'], options);

function classify(error: RumeurError, call: ReturnType<typeof route>, { isLeaderBucket = false } = {}) {
  return classifyError(error, call, isLeaderBucket);
}

describe('the retry rules', () => {
  /** Groups all error codes by their verdict, except for the codes that the caller gets at once. */
  function classifyAll(call: ReturnType<typeof route>): Record<string, string> {
    const verdicts = ['retry', 'wait', 'elsewhere', 'unknown'].map((verdict) => {
      const codes = ERROR_CODES.filter((code) => classify(createError(code), call) === verdict);
      return [verdict, codes.sort().join(' ')] as const;
    });
    return Object.fromEntries(verdicts);
  }

  test('repeat a write only if it was certainly not executed', () => {
    expect(classifyAll(route('set'))).toEqual({
      retry: 'KEY_LOCKED TRANSACTION_ABORTED',
      wait: 'BUCKET_UNAVAILABLE NOT_LEADER SESSION_BEHIND',
      elsewhere: 'CATCHING_UP CLOCK_DRIFT LIMIT_REACHED MEMORY_FULL OVERLOADED READ_ONLY',
      unknown: 'OUTCOME_UNKNOWN PEER_UNREACHABLE',
    });
    expect(classify(createError('TIMEOUT', { sent: true }), route('set'))).toBe('unknown');
  });

  test('never treat a write that may have been applied as refused', () => {
    const doubtful = ERROR_CODES.filter((code) => ERROR_TABLE[code].mayHaveWritten);
    const verdicts = doubtful.map((code) => classify(createError(code), route('set')));
    expect(new Set(verdicts)).toEqual(new Set(['unknown', 'fail']));
  });

  test('repeat a read after every failure of a peer', () => {
    expect(classifyAll(route('get'))).toEqual({
      retry: 'KEY_LOCKED OUTCOME_UNKNOWN PEER_UNREACHABLE TIMEOUT TRANSACTION_ABORTED',
      wait: 'BUCKET_UNAVAILABLE NOT_LEADER SESSION_BEHIND',
      elsewhere:
        'CATCHING_UP CLOCK_DRIFT DISK_FAILED DISK_FULL INTERNAL IN_USE LIMIT_REACHED MEMORY_FULL OVERLOADED READ_ONLY',
      unknown: '',
    });
  });

  test('repeat a write of several steps only if it has not started', () => {
    for (const call of [route('clear'), route('delete'), route('addPeer')]) {
      expect(classify(createError('OVERLOADED'), call)).toBe('fail');
      expect(classify(createError('OVERLOADED', { started: false }), call)).toBe('retry');
    }
    const waitingWrite = route('set', { acks: 3 });
    expect(classify(createError('CATCHING_UP'), waitingWrite, { isLeaderBucket: true })).toBe('fail');
  });

  test('pass on the error of an admin call about another peer', () => {
    expect(classify(createError('PEER_UNREACHABLE'), route('verify'))).toBe('fail');
  });

  test('replay an unknown write only with an idempotency key, in a leader bucket, while its record exists', () => {
    const keyed = route('incr', { idempotencyKey: 'a' });
    const isReplayed = (call: typeof keyed, { mayMeetCondition = true, ageMs = 0 } = {}): boolean =>
      canReplay(call, mayMeetCondition, ageMs);
    const expiredAgeMs = 600_000;
    expect(isReplayed(keyed)).toBe(true);
    expect(isReplayed(keyed, { mayMeetCondition: false })).toBe(false);
    expect(isReplayed(route('incr'))).toBe(false);
    expect(isReplayed(keyed, { ageMs: expiredAgeMs })).toBe(false);
  });

  test.each(['DISK_FULL', 'DISK_FAILED'] as const)(
    'replay a write after %s only if a leader applies it once',
    (code) => {
      const keyed = route('incr', { idempotencyKey: 'a' });
      expect(classify(createError(code), keyed, { isLeaderBucket: true })).toBe('unknown');
      expect(classify(createError(code), keyed)).toBe('fail');
      expect(classify(createError(code), route('incr'), { isLeaderBucket: true })).toBe('fail');
    },
  );

  test('keep an outcome unknown unless the replay returns the recorded one', () => {
    const convert = (code: ErrorCode) => toUnknownOutcome('set', createError(code)).code;
    expect(convert('RATE_LIMITED')).toBe('OUTCOME_UNKNOWN');
    expect(convert('NOT_LEADER')).toBe('OUTCOME_UNKNOWN');
    expect(convert('PRECONDITION_FAILED')).toBe('PRECONDITION_FAILED');
  });

  test('count no caller error for the circuit breaker', () => {
    const counted = ERROR_CODES.filter((code) => isPeerFailure(createError(code)));
    expect(counted).toEqual(['DISK_FAILED', 'INTERNAL']);
  });
});

test('a route has the target of its call, and each key once', () => {
  expect(route('get').target).toBe('balanced');
  expect(route('get', { consistency: 'linearizable' }).target).toBe('leader');
  expect(route('set').target).toBe('leader');
  expect(route('lock').target).toBe('leader');
  expect(route('publish').target).toBe('pinned');
  expect(route('status').target).toBe('first-available');
  expect(route('recoverQuorum').target).toBe('first');
  const items = [{ key: 'a' }, { key: 'a' }, ['b', 1], 5];
  const batch = describeCall('batch', [items], { bucket: 'x' });
  expect(batch.keys).toEqual(['x a', 'x b']);
});

test('a transaction goes to the leader of its first bucket, and is ordered with the calls of all its keys', () => {
  const items = [{ bucket: 'us', key: 'b' }, { bucket: 'eu', key: 'a' }, { bucket: 'eu', key: 'a' }, 5];
  expect(describeCall('txn', [items], {})).toMatchObject({
    target: 'leader',
    bucket: 'eu',
    keys: ['eu a', 'us b'],
    access: 'exclusive',
  });
});

import { beforeEach, expect, jest, test } from '@jest/globals';
import { type ErrorCode, RumeurError } from '../../../src/index.ts';
import type { HistoryRecorder } from './recorder.ts';

let isSlow: boolean;
let recorder: HistoryRecorder;
jest.unstable_mockModule('./machine-lag.ts', () => ({ wasSlowWithin: () => isSlow }));

beforeEach(async () => {
  const module = await import('./recorder.ts');
  recorder = new module.HistoryRecorder();
  recorder.isHealthy = true;
});

function failCall(code: ErrorCode): Promise<unknown> {
  const call = { text: 'set', features: [], mayFailWith: () => false };
  return recorder.call(call, () => Promise.reject(new RumeurError(code, 'failed')));
}

test('a timeout on a slow machine counts as a fault, and the write may still take effect', async () => {
  isSlow = true;
  expect(await failCall('OUTCOME_UNKNOWN')).toEqual({ status: 'unknown' });
  expect(recorder.violations).toEqual([]);
  expect(recorder.isHealthy).toBe(false);
});

test('a timeout without lag is a violation', async () => {
  isSlow = false;
  await failCall('OUTCOME_UNKNOWN');
  expect(recorder.violations).toHaveLength(1);
});

test.each<ErrorCode>(['INTERNAL', 'OVERLOADED', 'PEER_UNREACHABLE', 'FORBIDDEN'])(
  'a slow machine does not explain %s',
  async (code) => {
    isSlow = true;
    await failCall(code);
    expect(recorder.violations).toHaveLength(1);
  },
);

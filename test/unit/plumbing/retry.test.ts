import { expect, jest, test } from '@jest/globals';
import { pollUntil } from '../../../src/plumbing/async/poll-until.ts';
import { retry } from '../../../src/plumbing/async/retry.ts';
import { getBackoffMs } from '../../../src/model/base/backoff.ts';

const FAILURE = new Error('failed');
const ALWAYS = { shouldRetry: () => true, delayMs: 1 };
const failOnce = () => jest.fn(() => Promise.resolve('done')).mockRejectedValueOnce(FAILURE);

test('retry returns the first success', async () => {
  await expect(retry(failOnce(), ALWAYS)).resolves.toBe('done');
});

test.each([
  ['the rule rejects the error', { shouldRetry: () => false }],
  ['the deadline has passed', { deadline: 0 }],
  ['the caller gives up during the pause', { isWanted: jest.fn(() => false).mockReturnValueOnce(true) }],
])('retry throws the original error if %s', async (_reason, options) => {
  await expect(retry(failOnce(), { ...ALWAYS, ...options })).rejects.toBe(FAILURE);
});

test('a backoff doubles up to its limit', () => {
  const delays = [1, 2, 3, 5000].map((failures) => getBackoffMs({ firstMs: 5, maxMs: 30 }, failures));
  expect(delays).toEqual([5, 10, 20, 30]);
});

test('pollUntil returns the first truthy result', async () => {
  const results = [undefined, false, 'ready'];
  await expect(pollUntil(() => results.shift(), { intervalMs: 1 })).resolves.toBe('ready');
});

test('pollUntil returns undefined after its timeout', async () => {
  await expect(pollUntil(() => false, { intervalMs: 1, timeoutMs: 5 })).resolves.toBeUndefined();
});

test('pollUntil rejects when its signal is aborted', async () => {
  const polling = pollUntil(() => false, { intervalMs: 60_000, signal: AbortSignal.abort() });
  await expect(polling).rejects.toMatchObject({ name: 'AbortError' });
});

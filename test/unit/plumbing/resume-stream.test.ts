import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { resumeStream } from '../../../src/plumbing/async/resume-stream.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';

const LOST = new RumeurError('PEER_UNREACHABLE', 'lost');
const ignore = (): void => undefined;

beforeEach(() => {
  jest.useFakeTimers({ now: 0 });
  // Without jitter.
  jest.spyOn(Math, 'random').mockReturnValue(1);
});
afterEach(() => {
  jest.useRealTimers();
  jest.restoreAllMocks();
});

test('backs off while a stream fails to open, and resumes a live one at once', async () => {
  const attempts = ['refused', 'refused', 'live', 'refused', 'done'];
  const openedAt: number[] = [];
  const read = (onLive: () => void): Promise<string> => {
    openedAt.push(Date.now());
    const attempt = attempts.shift();
    if (attempt === 'live') onLive();
    return attempt === 'done' ? Promise.resolve(attempt) : Promise.reject(LOST);
  };
  const result = resumeStream(read, ignore, new AbortController().signal);
  await jest.advanceTimersByTimeAsync(1_000);
  expect(await result).toBe('done');
  expect(openedAt).toEqual([0, 100, 300, 300, 400]);
});

test('ends with the error that `onFailure` throws', async () => {
  const read = jest.fn(() => Promise.reject(LOST));
  const result = resumeStream(read, (error) => Promise.reject(error), new AbortController().signal);
  await expect(result).rejects.toBe(LOST);
  expect(read).toHaveBeenCalledTimes(1);
});

test('does not report a failure that an abort has caused', async () => {
  const stopped = new AbortController();
  const onFailure = jest.fn(ignore);
  const result = resumeStream(() => Promise.reject(LOST), onFailure, stopped.signal);
  stopped.abort();
  await result;
  expect(onFailure).not.toHaveBeenCalled();
});

test('an abort ends the pause, and opens no further stream', async () => {
  const stopped = new AbortController();
  const read = jest.fn(() => Promise.reject(LOST));
  const result = resumeStream(read, ignore, stopped.signal);
  await jest.advanceTimersByTimeAsync(0);
  stopped.abort();
  expect(jest.getTimerCount()).toBe(0);
  await result;
  expect(read).toHaveBeenCalledTimes(1);
});

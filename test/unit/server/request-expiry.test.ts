import { afterEach, expect, jest, test } from '@jest/globals';
import { RequestExpiry } from '../../../src/server/socketio/library-clients.ts';

afterEach(() => {
  jest.restoreAllMocks();
});

/** Reports progress at the given times, and then reads a request that expires at 2 s and times out at 5 s. */
function readAfter(progressTimes: readonly number[], readAt: number): void {
  const clock = jest.spyOn(performance, 'now');
  const expiry = new RequestExpiry();
  for (const time of progressTimes) {
    clock.mockReturnValue(time);
    expiry.onProgress();
  }
  clock.mockReturnValue(readAt);
  expiry.check({ notAfter: 2_000, deadline: 5_000 });
}

test('a steady upload extends the expiry of a request', () => {
  expect(() => readAfter([500, 1_400, 2_300, 3_200], 3_500)).not.toThrow();
});

test.each([
  ['without an upload', [], 2_001],
  ['if the upload has paused', [500, 1_000, 3_200], 3_500],
  ['if the peer has frozen after the upload', [500, 1_000], 3_500],
  ['if the first report came too late for the client', [1_900, 2_400], 2_500],
  ["at the caller's deadline", [500, 1_400, 2_300, 3_200, 4_100, 5_000], 5_001],
])('a request expires %s', (_name, progressTimes, readAt) => {
  expect(() => readAfter(progressTimes, readAt)).toThrow('the request expired');
});

import { afterAll, beforeAll, beforeEach, jest } from '@jest/globals';

/** Lets the tests of a file move `Date.now` forward. Pass `now` to `Peer.open` as its clock. */
export function useMovableClock(): { now: () => number; advance: (ms: number) => void } {
  let baseNow = Date.now.bind(Date);
  let aheadMs = 0;
  const now = (): number => baseNow() + aheadMs;
  // Virtual time replaces the clock after the file has loaded.
  beforeAll(() => {
    baseNow = Date.now.bind(Date);
  });
  beforeEach(() => {
    jest.spyOn(Date, 'now').mockImplementation(now);
  });
  afterAll(() => {
    jest.restoreAllMocks();
  });
  const advance = (ms: number): void => {
    aheadMs += Math.round(ms);
  };
  return { now, advance };
}

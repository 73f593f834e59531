import { expect, test } from '@jest/globals';
import { LinkDistance } from '../../../src/protocol/link-distance.ts';

function measure(roundTripsMs: number[]): LinkDistance {
  const distance = new LinkDistance();
  let now = 0;
  for (const ms of roundTripsMs) {
    now += ms;
    distance.addSample(ms, now, false);
  }
  return distance;
}

test('a new link is far once its fastest round trips agree', () => {
  expect(measure([400, 101, 100, 104]).isFar).toBe(false);
  expect(measure([400, 101, 100, 104, 102]).isFar).toBe(true);
});

test('the uneven round trips of a loaded start leave a link near', () => {
  expect(measure([420, 95, 260, 48, 700, 130, 61, 330, 37, 180]).isFar).toBe(false);
});

test('a few similar round trips among many are no floor', () => {
  expect(measure([101, 223, 56, 64, 111, 51, 137, 38, 40, 39, 57, 131, 41]).isFar).toBe(false);
});

test('a link whose uneven round trips come close to the limit is far only after a minute', () => {
  const oneSecond = [40, 110, 350, 500];
  const repeat = (count: number): number[] => Array.from({ length: count }, () => oneSecond).flat();
  expect(measure(repeat(59)).isFar).toBe(false);
  expect(measure(repeat(60)).isFar).toBe(true);
});

test('a link with long and uneven round trips is far after ten seconds, until one is fast', () => {
  const uneven = [300, 600, 1200, 2400, 4800, 900];
  expect(measure([12_000]).isFar).toBe(false);
  expect(measure(uneven).isFar).toBe(true);
  expect(measure([...uneven, 100]).isFar).toBe(true);
  expect(measure([...uneven, 24]).isFar).toBe(false);
});

test('a far link stays far when a round trip is faster than the others', () => {
  expect(measure([200, 200, 200, 200, 100]).isFar).toBe(true);
});

test('a minute of uneven round trips takes few pings', () => {
  const distance = new LinkDistance();
  let pings = 0;
  for (let now = 0; !distance.isFar; now = distance.probeAt) {
    const ms = 30 + 10 * (pings % 5);
    distance.addSample(ms, now + ms, false);
    pings++;
  }
  expect(pings).toBeLessThan(100);
});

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

test('a link with uneven round trips is far after ten seconds, until one is fast', () => {
  const uneven = [300, 600, 1200, 2400, 4800, 900];
  expect(measure([12_000]).isFar).toBe(false);
  expect(measure(uneven).isFar).toBe(true);
  expect(measure([...uneven, 100]).isFar).toBe(true);
  expect(measure([...uneven, 24]).isFar).toBe(false);
});

test('a far link stays far when a round trip is faster than the others', () => {
  expect(measure([200, 200, 200, 200, 100]).isFar).toBe(true);
});

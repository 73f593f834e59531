import { expect, test } from '@jest/globals';
import { SubscriberStalls } from '../../../src/services/pubsub/subscriber-stalls.js';

const MIB = 2 ** 20;

test('a slow reader stalls the publishers once, and again only after it has caught up', async () => {
  const stalls = new SubscriberStalls();
  const reader = { bytes: 0 };
  const stallsAt = (mib: number): boolean => {
    reader.bytes = mib * MIB;
    stalls.update(reader);
    return !stalls.isEmpty;
  };
  expect(stallsAt(5)).toBe(true);
  await stalls.find(reader);
  expect(stallsAt(3)).toBe(false);
  expect(stallsAt(5)).toBe(false);
  expect(stallsAt(1)).toBe(false);
  expect(stallsAt(5)).toBe(true);
  reader.bytes = 0;
  await stalls.find(reader);
});

import { expect, test } from '@jest/globals';
import { ConditionVariable } from '../../../src/plumbing/async/condition-variable.ts';
import { SubscriberStalls } from '../../../src/services/pubsub/subscriber-stalls.ts';

const MIB = 2 ** 20;
const drained = new ConditionVariable();
const whenDrained = () => drained.wait();

test('a slow reader stalls the publishers once, and again only after it has caught up', async () => {
  const stalls = new SubscriberStalls();
  const reader = { bytes: 0, whenDrained };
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
  drained.notify();
  await stalls.find(reader);
});

test('a series of new readers that never read cannot keep stalling the publishers', async () => {
  const stalls = new SubscriberStalls();
  const readers = Array.from({ length: 3 }, () => ({ bytes: 5 * MIB, whenDrained }));
  for (const reader of readers) stalls.update(reader);
  for (const reader of readers) await stalls.find(reader);
  stalls.update({ bytes: 5 * MIB, whenDrained });
  expect(stalls.isEmpty).toBe(true);
});

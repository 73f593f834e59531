import { expect, test } from '@jest/globals';
import { judgeSamples } from './samples.ts';

const MINUTES = 45;

function isLevel(getHeapMiB: (minute: number) => number, sampledMinutes = MINUTES): boolean {
  const constant = { peer: 'a', codeMiB: 1, diskMiB: 1, descriptors: 1, timers: 1, tables: {} };
  const minutes = Array.from({ length: sampledMinutes }, (_, i) => i + 1);
  const samples = minutes.map((minute) => ({ ...constant, minute, heapMiB: getHeapMiB(minute) }));
  return judgeSamples(samples, MINUTES).every((verdict) => verdict.isLevel);
}

test('accepts a warm-up and a sawtooth', () => {
  expect(isLevel((minute) => Math.min(minute, 10) + (minute % 4))).toBe(true);
});

test('rejects a steady growth', () => {
  expect(isLevel((minute) => minute / 10)).toBe(false);
});

test('rejects a run without samples in its last third', () => {
  expect(isLevel(() => 1, 30)).toBe(false);
});

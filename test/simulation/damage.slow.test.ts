import { describe, expect, test } from '@jest/globals';
import { tryPlan } from './hunt.js';
import { cutOff, planned, story } from './mutants/mutant.js';
import type { Action } from './plan/plan.js';
import { isLong } from '../tools/long.js';

const TRIES = isLong ? 20 : 7;
/** So far in the log, of 1: each run damages another place. */
const PLACES = Array.from({ length: TRIES }, (_, i) => i / TRIES);

/** By the first so many peers in turn. */
const writes = (peers: number): Action[] =>
  ['k0', 'k1', 'k2', 'k3'].map((key, n): Action => {
    return { at: 1000 + 100 * n, peer: n % peers, bucket: 'a', do: 'set', key, n };
  });

/** What comes of it wherever the log of a peer is damaged at that time. */
function expectWell(peers: number, at: number, peer: number, actions: readonly Action[]): void {
  const outcomes = PLACES.map((place) => {
    const damage: Action = { at, peer, do: 'damage', place, length: 20 };
    const all = [...actions, damage].sort((a, b) => a.at - b.at);
    const result = tryPlan(story(all, { peers: planned(peers) })(1), 0);
    return result.ok ? 'well' : `${result.finding.kind} at ${place}: ${result.finding.message}`;
  });
  expect(outcomes).toEqual(PLACES.map(() => 'well'));
}

describe('a damaged store is replaced, and nothing is lost or comes back that need not', () => {
  test('of a peer that nobody else is with', () => {
    expectWell(1, 4000, 0, [...writes(1), { at: 2000, peer: 0, bucket: 'a', do: 'delete', key: 'k1' }]);
  });

  test('while others delete, and drop what is deleted', () => {
    expectWell(3, 3000, 2, [
      ...writes(2),
      { at: 3100, peer: 0, bucket: 'a', do: 'delete', key: 'k0' },
      { at: 3200, peer: 2, do: 'crash', kept: 1, silent: false },
      { at: 3300, peer: 1, bucket: 'a', do: 'delete', key: 'k1' },
      { at: 3400, peer: 2, do: 'start' },
    ]);
  });

  test('of a peer that was evicted, and lies below the floors of all others', () => {
    expectWell(3, 9000, 2, [
      ...writes(2),
      cutOff(3000, 2),
      { at: 4000, peer: 0, do: 'evict', other: 2 },
      { at: 5000, peer: 2, bucket: 'a', do: 'set', key: 'k9', n: 9 },
      { at: 6000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
      { at: 12_000, do: 'heal' },
    ]);
  });

  test('a second time before all is back, and of two at once', () => {
    expectWell(3, 3000, 2, [
      ...writes(2),
      cutOff(2000, 2),
      { at: 2500, peer: 2, bucket: 'a', do: 'set', key: 'k9', n: 9 },
      { at: 4000, peer: 1, do: 'damage', place: 0.4, length: 20 },
      { at: 4000, peer: 2, do: 'crash', kept: 1, silent: false },
      { at: 4010, peer: 2, do: 'start' },
      { at: 4200, peer: 2, do: 'damage', place: 0.5, length: 20 },
      { at: 5000, peer: 2, do: 'crash', kept: 0, silent: false },
      { at: 5010, peer: 2, do: 'start' },
      { at: 7000, do: 'heal' },
    ]);
  });
});

import { expect, test } from '@jest/globals';
import { isLong } from '../../tools/long.ts';
import { fuzzHandshakes, fuzzLinks } from './fuzz.ts';

/** The number of mutated inputs per test. For a longer run, `npm run simulate -- fuzz` uses ten million. */
const FRAMES = isLong ? 200_000 : 3_000;

test('no mutated handshake line admits an unknown peer or leaks information to it', () => {
  const refusals = Object.keys(fuzzHandshakes(1, FRAMES));
  expect(refusals.sort()).toEqual(['malformed', 'stranger', 'uninvited', 'unproven']);
}, 120_000);

test('no mutated message from a member adds a value, adds a member or causes a component error', () => {
  expect(fuzzLinks(1, FRAMES)['links ended']).toBeGreaterThan(FRAMES / 10);
}, 120_000);

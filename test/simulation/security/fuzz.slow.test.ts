import { expect, test } from '@jest/globals';
import { isLong } from '../../tools/long.js';
import { fuzzHandshakes, fuzzLinks } from './fuzz.js';

/** `npm run simulate -- fuzz` takes ten million of each. */
const FRAMES = isLong ? 200_000 : 3_000;

test('before the proof no line, however spoilt, lets a stranger in or tells it anything', () => {
  expect(Object.keys(fuzzHandshakes(1, FRAMES)).sort()).toEqual([
    'malformed',
    'stranger',
    'uninvited',
    'unproven',
  ]);
}, 120_000);

test('after the proof no spoilt message makes a value, a member or a mistake', () => {
  expect(fuzzLinks(1, FRAMES)['links ended']).toBeGreaterThan(FRAMES / 10);
}, 120_000);

import * as fc from 'fast-check';
import { isLong } from './long.ts';
import { getSeed } from './seeds.ts';

/**
 * Returns how many random cases a property test runs: `longRunCount` in `npm run test:long`, and a quarter of
 * that number otherwise.
 */
export const scaleRuns = (longRunCount: number): number =>
  isLong ? longRunCount : Math.ceil(longRunCount / 4);

const SURROGATES_AT = 0xd800;
const SURROGATES = 0x800;
const LAST_POINT = 0x10ffff;

/**
 * Generates any Unicode character. It replaces fast-check's `binary` unit, which would rebuild a table of a
 * million entries in every test file.
 */
export const anyCharacter = fc
  .oneof(fc.nat(0x7f), fc.nat(0xffff - SURROGATES), fc.nat(LAST_POINT - SURROGATES))
  .map(
    (n) => String.fromCodePoint(n < SURROGATES_AT ? n : n + SURROGATES),
    // This inverse mapping lets fast-check try names such as `__proto__`.
    (text) => {
      if (typeof text !== 'string' || text.length !== 1 || text > '~') throw new Error('not ASCII');
      return text.charCodeAt(0);
    },
  );

fc.configureGlobal({ numRuns: scaleRuns(100), seed: getSeed() });

export default fc;

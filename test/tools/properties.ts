import fc from 'fast-check';
import { isLong } from './long.js';

/** How many cases a property is tried with: a quarter of those of the long run. Each run draws others. */
export const tries = (ofTheLongRun: number): number => (isLong ? ofTheLongRun : Math.ceil(ofTheLongRun / 4));

const [SURROGATES_AT, SURROGATES, LAST_POINT] = [0xd800, 0x800, 0x10ffff];

/** Any character, as a unit of strings. For its own `binary` fast-check fills a table of a million of them, in each test file anew. */
export const anyCharacter = fc
  .oneof(fc.nat(0x7f), fc.nat(0xffff - SURROGATES), fc.nat(LAST_POINT - SURROGATES))
  .map(
    (n) => String.fromCodePoint(n < SURROGATES_AT ? n : n + SURROGATES),
    // By this it knows that it may try names such as `__proto__`.
    (text) => {
      if (typeof text !== 'string' || text.length !== 1 || text > '~') throw new Error('no ASCII');
      return text.charCodeAt(0);
    },
  );

fc.configureGlobal({ numRuns: tries(100) });

export default fc;

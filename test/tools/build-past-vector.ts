import type { WriterId } from '../../src/model/base/ids.ts';
import { digestToHex } from '../../src/model/base/bytes.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';

export const toPastWriterId = (n: number): WriterId => digestToHex(String(n)).slice(0, 21) as WriterId;

/** Builds a vector in which each of `writers` writer ids has made `writes` writes. */
export const buildPastVector = (writers: number, writes = 1): VersionVector =>
  new VersionVector(Array.from({ length: writers }, (_, n) => [toPastWriterId(n), [1, writes]]));

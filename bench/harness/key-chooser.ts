export type KeyDistribution = 'uniform' | 'zipfian';

/** The skew of YCSB's request distribution. */
const ZIPFIAN_CONSTANT = 0.99;
/** A prime above every key count, so that multiplying by it permutes the keys. */
const SCATTER = 15_485_863;

/** Maps the positions 0 to `count - 1` to the same numbers in a scattered order. */
export const scatter = (position: number, count: number): number => (position * SCATTER) % count;

/**
 * Returns a generator of ranks from 0 to `count - 1`. The probability of rank r is proportional to
 * 1 / (r + 1)^0.99. Like YCSB, it uses the approximation of Gray et al., "Quickly Generating Billion-Record
 * Synthetic Databases" (SIGMOD 1994), which is exact for the first two ranks.
 * @param random returns a number from 0 up to, but not including, 1
 */
export function createZipfian(count: number, random: () => number = Math.random): () => number {
  // The names and formulas are those of the paper. `zeta` is the total weight of all ranks, and `zetaOfTwo`
  // is the weight of the first two.
  let zeta = 0;
  for (let rank = 1; rank <= count; rank++) zeta += rank ** -ZIPFIAN_CONSTANT;
  const zetaOfTwo = 1 + 2 ** -ZIPFIAN_CONSTANT;
  const alpha = 1 / (1 - ZIPFIAN_CONSTANT);
  const eta = (1 - (2 / count) ** (1 - ZIPFIAN_CONSTANT)) / (1 - zetaOfTwo / zeta);
  return () => {
    const uniform = random();
    if (uniform * zeta < 1) return 0;
    if (uniform * zeta < zetaOfTwo) return 1;
    const rank = count * (eta * uniform - eta + 1) ** alpha;
    return Math.min(count - 1, Math.floor(rank));
  };
}

/** Returns a generator of key indexes. Popular keys are scattered, so that they are not adjacent on disk. */
export function createKeyChooser(distribution: KeyDistribution, count: number): () => number {
  if (distribution === 'uniform') return () => Math.floor(Math.random() * count);
  const nextRank = createZipfian(count);
  return () => scatter(nextRank(), count);
}

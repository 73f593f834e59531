/** Non-cryptographic 32-bit hashes. Stored data depends on them. The results may be negative. */

/** FNV-1a over the first `length` UTF-16 code units of a text. */
export function fnv1a(text: string, length = text.length): number {
  const offsetBasis = 0x811c9dc5;
  const prime = 0x01000193;
  let hash = offsetBasis;
  for (let i = 0; i < length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), prime);
  return hash;
}

/** The finalizer of MurmurHash3 (`fmix32`). Each bit of the input affects every bit of the result. */
export function avalanche(word: number): number {
  const firstFactor = 0x85ebca6b;
  const secondFactor = 0xc2b2ae35;
  const outerShift = 16;
  const innerShift = 13;
  let hash = Math.imul(word ^ (word >>> outerShift), firstFactor);
  hash = Math.imul(hash ^ (hash >>> innerShift), secondFactor);
  return hash ^ (hash >>> outerShift);
}

export function rotateLeft(word: number, bits: number): number {
  const wordBits = 32;
  return (word << bits) | (word >>> (wordBits - bits));
}

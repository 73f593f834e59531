/**
 * Compares two strings in UTF-8 byte order, without encoding them. UTF-16 code units already sort in that
 * order, with one exception: surrogates (used for U+10000 and above) must sort after U+E000 to U+FFFF.
 */
export function compareUtf8(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const x = a.charCodeAt(i);
    const y = b.charCodeAt(i);
    if (x !== y) return codePointRank(x) - codePointRank(y);
  }
  return a.length - b.length;
}

/** Moves the surrogates above all other code units. */
function codePointRank(unit: number): number {
  const firstSurrogate = 0xd800;
  const lastSurrogate = 0xdfff;
  const codeUnitCount = 0x10000;
  const isSurrogate = unit >= firstSurrogate && unit <= lastSurrogate;
  return isSurrogate ? unit + codeUnitCount : unit;
}

/* Bounds that follow from the encodings. The limits that the protocol chooses are in ../limits.ts. */

export const MAX_UINT32 = 0xffff_ffff;
/** One UTF-16 code unit takes at most this many bytes in UTF-8. */
export const MAX_UTF8_EXPANSION = 3;

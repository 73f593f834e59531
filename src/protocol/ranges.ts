import type { OriginId } from '../model/base/ids.js';

/**
 * The dots of an origin in blocks of 2^shift seqs, by level: block `index` of a level holds the seqs from
 * `index * 2^shift`. A block holds 64 of the level below. Peers compare blocks, so this is a part of the protocol.
 */
export const RANGE_SHIFTS = [4, 10, 16] as const;

/** Bytes of a block's sum that a message holds: it only says what differs. */
export const SUM_BYTES = 8;

/** A level of `RANGE_SHIFTS`; 0 is the finest. */
export type RangeLevel = 0 | 1 | 2;

/** A block of dots: seqs from `index << RANGE_SHIFTS[level]`. */
export interface RangeBlock {
  readonly origin: OriginId;
  readonly level: number;
  readonly index: number;
}

const BLOCK_SIZES = RANGE_SHIFTS.map((shift) => 2 ** shift);

/** The block of a level that holds this seq. Not by shifting: that ends at 32 bits. */
export const getBlockIndex = (seq: number, level: RangeLevel): number =>
  Math.floor(seq / (BLOCK_SIZES[level] as number));

/** Whether there is such a block: one whose seqs are safe integers. */
export function isBlock(level: number, index: number): boolean {
  const shift = RANGE_SHIFTS[level];
  return shift !== undefined && index >= 0 && index < 2 ** (53 - shift);
}

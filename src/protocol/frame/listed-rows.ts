/*
 * Reads the sequence numbers and timestamps of a `LISTED` frame. They stay in memory while the frame is stored,
 * and past writers leave many short frames, so each list takes its smallest form.
 */
import type { Buffer } from 'node:buffer';
import { FIRST_STAMP_OFFSET, LISTED_ROW_BYTES, readUint32, ROW_STAMP_OFFSET } from './layout.ts';

/** For fewer elements, a plain array takes less memory. */
const MIN_TYPED_ARRAY_LENGTH = 16;
const UINT32_BYTES = 4;
const UINT32_RANGE = 2 ** 32;

/** The distance of each write from the frame's first sequence number. */
export type SeqOffsets = Uint32Array | number[];
/** Either the timestamps, or a plain array of their distances from the frame's first timestamp. */
export type ListedStamps = BigUint64Array | number[];

/** Returns `undefined` if the sequence numbers are consecutive. */
export function readSeqOffsets(header: Buffer, rowsAt: number, count: number): SeqOffsets | undefined {
  const offsets = count < MIN_TYPED_ARRAY_LENGTH ? new Array<number>(count) : new Uint32Array(count);
  let areConsecutive = true;
  for (let i = 0; i < count; i++) {
    offsets[i] = readUint32(header, rowsAt + LISTED_ROW_BYTES * i);
    areConsecutive &&= offsets[i] === i;
  }
  return areConsecutive ? undefined : offsets;
}

export function readStamps(header: Buffer, rowsAt: number, count: number): ListedStamps {
  const stampsAt = rowsAt + ROW_STAMP_OFFSET;
  if (count < MIN_TYPED_ARRAY_LENGTH) {
    const offsets = new Array<number>(count);
    for (let i = 0; i < count; i++) offsets[i] = readStampOffset(header, stampsAt + LISTED_ROW_BYTES * i);
    // A distance of several years does not fit in a number.
    if (offsets.every(Number.isSafeInteger)) return offsets;
  }
  const stamps = new BigUint64Array(count);
  const view = new DataView(header.buffer, header.byteOffset, header.length);
  const isLittleEndian = true;
  for (let i = 0; i < count; i++) {
    stamps[i] = view.getBigUint64(stampsAt + LISTED_ROW_BYTES * i, isLittleEndian);
  }
  return stamps;
}

function readStampOffset(header: Buffer, at: number): number {
  const low = readUint32(header, at) - readUint32(header, FIRST_STAMP_OFFSET);
  const high = readUint32(header, at + UINT32_BYTES) - readUint32(header, FIRST_STAMP_OFFSET + UINT32_BYTES);
  return high * UINT32_RANGE + low;
}

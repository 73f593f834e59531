import type { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import type { FrameSource } from './frame-source.ts';

/** A smaller frame needs no table, because a whole section of it is parsed quickly. */
export const MIN_TABLE_WRITES = 32;
/** A row has the start of an element in its section, its length and its checksum. */
const ROW_LENGTH = 3;

/** The position of an element in its section, in bytes. */
export interface Span {
  readonly start: number;
  readonly length: number;
}

/**
 * Locates the element of each write in a section of a frame's header, for a frame that is not in memory. Reading the
 * element of one write would otherwise read, verify and parse those of all writes.
 */
export class SectionTable {
  readonly #rows: Uint32Array;

  /**
   * @param section the verified section
   * @param spans `undefined` for a write without an element. Consecutive writes may share a span.
   */
  constructor(section: Buffer, spans: readonly (Span | undefined)[]) {
    const rows = new Uint32Array(ROW_LENGTH * spans.length);
    for (const [i, span] of spans.entries()) {
      if (!span) continue;
      const at = ROW_LENGTH * i;
      const { start, length } = span;
      if (span === spans[i - 1]) rows.copyWithin(at, at - ROW_LENGTH, at);
      else rows.set([start, length, crc32(section.subarray(start, start + length))], at);
    }
    this.#rows = rows;
  }

  /**
   * Returns the verified element of a write.
   * @param sectionAt the offset of the section in `source`
   * @param name what the section holds, for a report of corruption
   */
  read(i: number, source: FrameSource, sectionAt: number, name: string): Buffer | undefined {
    const row = ROW_LENGTH * i;
    const length = this.#rows[row + 1];
    if (!length) return undefined;
    const at = sectionAt + (this.#rows[row] as number);
    const bytes = source.read(at, length);
    if (crc32(bytes) !== this.#rows[row + 2]) source.reportCorruption(`the ${name} at byte ${at}`);
    return bytes;
  }
}

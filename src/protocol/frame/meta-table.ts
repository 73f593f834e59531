import type { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { splitJson } from '../../model/base/json-text.ts';
import type { EntryMeta } from '../../model/entry-metadata.ts';
import type { FrameSource } from './frame-source.ts';

/** A smaller frame needs no table, because its whole metadata is parsed quickly. */
export const MIN_TABLE_WRITES = 32;
/** After this many consecutive writes, a reader is taken to scan the frame. */
const MIN_SCANNED_WRITES = 8;
/** A row has the start of an element in its section, its length and its checksum. */
const ROW_LENGTH = 3;

/** Callers usually read the metadata of one write several times. */
let last: { table: MetaTable; i: number; meta: EntryMeta | undefined; consecutive: number } | undefined;

/**
 * Locates the metadata of each write of a frame that is not in memory. Reading one tagged value would otherwise
 * read, verify and parse the metadata of all writes of its frame.
 */
export class MetaTable {
  readonly #rows: Uint32Array;

  /**
   * @param section the verified metadata section
   * @param metas the result of `unpackMetas` for it
   */
  constructor(section: Buffer, metas: readonly (EntryMeta | undefined)[]) {
    // In this encoding, each character is one byte.
    const text = section.toString('latin1');
    const rows = new Uint32Array(ROW_LENGTH * metas.length);
    let start = text.indexOf('[') + 1;
    for (const [i, { length }] of splitJson(text).entries()) {
      const at = ROW_LENGTH * i;
      const meta = metas[i];
      if (meta && meta === metas[i - 1]) rows.copyWithin(at, at - ROW_LENGTH, at);
      else if (meta) rows.set([start, length, crc32(section.subarray(start, start + length))], at);
      start += length + ','.length;
    }
    this.#rows = rows;
  }

  /** Whether a read of this write continues a scan, for which one read of the whole section is cheaper. */
  isScanned(i: number): boolean {
    return last?.table === this && last.i === i - 1 && last.consecutive >= MIN_SCANNED_WRITES;
  }

  /** @param sectionAt the offset of the section in `source` */
  read(i: number, source: FrameSource, sectionAt: number): EntryMeta | undefined {
    const previous = last?.table === this ? last : undefined;
    if (previous?.i === i) return previous.meta;
    const meta = this.#parse(i, source, sectionAt);
    const consecutive = previous?.i === i - 1 ? previous.consecutive + 1 : 1;
    last = { table: this, i, meta, consecutive };
    return meta;
  }

  #parse(i: number, source: FrameSource, sectionAt: number): EntryMeta | undefined {
    const row = ROW_LENGTH * i;
    const length = this.#rows[row + 1];
    if (!length) return undefined;
    const at = sectionAt + (this.#rows[row] as number);
    const bytes = source.read(at, length);
    if (crc32(bytes) !== this.#rows[row + 2]) source.reportCorruption(`the metadata at byte ${at}`);
    return JSON.parse(bytes.toString()) as EntryMeta;
  }
}

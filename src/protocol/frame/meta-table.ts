import type { Buffer } from 'node:buffer';
import { splitJson } from '../../model/base/json-text.ts';
import type { EntryMeta } from '../../model/entry-metadata.ts';
import type { FrameSource } from './frame-source.ts';
import { SectionTable, type Span } from './section-table.ts';

/** After this many consecutive writes, a reader is taken to scan the frame. */
const MIN_SCANNED_WRITES = 8;

/** Callers usually read the metadata of one write several times. */
let last: { table: MetaTable; i: number; meta: EntryMeta | undefined; consecutive: number } | undefined;

/** Reads the metadata of one write of a frame that is not in memory. */
export class MetaTable {
  readonly #elements: SectionTable;

  /**
   * @param section the verified metadata section
   * @param metas the result of `unpackMetas` for it
   */
  constructor(section: Buffer, metas: readonly (EntryMeta | undefined)[]) {
    // In this encoding, each character is one byte.
    const text = section.toString('latin1');
    const spans: (Span | undefined)[] = [];
    let start = text.indexOf('[') + 1;
    for (const [i, { length }] of splitJson(text).entries()) {
      const meta = metas[i];
      const isShared = meta === metas[i - 1];
      spans.push(meta && (isShared ? spans[i - 1] : { start, length }));
      start += length + ','.length;
    }
    this.#elements = new SectionTable(section, spans);
  }

  /** Whether a read of this write continues a scan, for which one read of the whole section is cheaper. */
  isScanned(i: number): boolean {
    return last?.table === this && last.i === i - 1 && last.consecutive >= MIN_SCANNED_WRITES;
  }

  /** @param sectionAt the offset of the section in `source` */
  read(i: number, source: FrameSource, sectionAt: number): EntryMeta | undefined {
    const previous = last?.table === this ? last : undefined;
    if (previous?.i === i) return previous.meta;
    const bytes = this.#elements.read(i, source, sectionAt, 'metadata');
    const meta = bytes && (JSON.parse(bytes.toString()) as EntryMeta);
    const consecutive = previous?.i === i - 1 ? previous.consecutive + 1 : 1;
    last = { table: this, i, meta, consecutive };
    return meta;
  }
}

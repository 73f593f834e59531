import type { Buffer } from 'node:buffer';
import type { WriterId } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { splitContexts, unpackContext } from './causal-contexts.ts';
import type { FrameSource } from './frame-source.ts';
import { SectionTable } from './section-table.ts';

/** Callers usually read the context of one write several times. */
let last: { table: ContextTable; i: number; context: VersionVector | undefined } | undefined;

/** Reads the causal context of one write of a frame that is not in memory. */
export class ContextTable {
  readonly #writerId: WriterId;
  readonly #otherWriterIds: unknown;
  readonly #elements: SectionTable;

  /** @param section the verified context section */
  constructor(writerId: WriterId, section: Buffer) {
    const { otherWriterIds, spans } = splitContexts(section);
    this.#writerId = writerId;
    this.#otherWriterIds = otherWriterIds;
    this.#elements = new SectionTable(section, spans);
  }

  /** @param sectionAt the offset of the section in `source` */
  read(i: number, source: FrameSource, sectionAt: number): VersionVector | undefined {
    if (last?.table === this && last.i === i) return last.context;
    const bytes = this.#elements.read(i, source, sectionAt, 'causal context');
    const context = bytes && unpackContext(this.#writerId, this.#otherWriterIds, bytes);
    last = { table: this, i, context };
    return context;
  }
}

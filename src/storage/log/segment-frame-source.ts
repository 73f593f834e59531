import type { Buffer } from 'node:buffer';
import type { FrameSource } from '../../protocol/frame/frame.js';
import { CorruptionError, type CorruptionHandler } from './corruption-error.js';
import { FileRemovedError, type FileSystem } from './file-system.js';
import type { LogRecord } from './record-codec.js';

export const segmentFileName = (segment: number): string => `${segment}.log`;
export const closeMarkerFileName = (segment: number): string => `${segment}.closed`;
/** Returns the number in the name of a segment or close marker, or `undefined` for other files. */
export function parseSegmentNumber(name: string): number | undefined {
  // A number of up to 15 digits is a safe integer.
  const found = /^([1-9]\d{0,14})\.(log|closed)$/.exec(name);
  return found ? Number(found[1]) : undefined;
}

/** Reads the bytes of frames from one segment. A read error makes the store fail. */
export class SegmentFrameSource implements FrameSource {
  readonly #fs: FileSystem;
  readonly #name: string;
  readonly #corruptionHandler: CorruptionHandler;

  constructor(fs: FileSystem, segment: number, corruptionHandler: CorruptionHandler) {
    this.#fs = fs;
    this.#name = segmentFileName(segment);
    this.#corruptionHandler = corruptionHandler;
  }

  read(at: number, length: number): Buffer {
    let bytes: Buffer;
    try {
      bytes = this.#fs.read(this.#name, at, length);
    } catch (error) {
      // A removed file is not corruption. Compaction deleted it, and the caller is reading an outdated entry.
      if (error instanceof FileRemovedError) throw error;
      return this.#corruptionHandler.raise(error);
    }
    if (bytes.length !== length) this.reportCorruption(`byte ${at + bytes.length}, which is missing`);
    return bytes;
  }

  reportCorruption(what: string): never {
    return this.#corruptionHandler.raise(new CorruptionError(`${this.#name} is corrupt: ${what}`));
  }
}

/** Frees the in-memory bytes of a decoded record's frames. Later reads go to the segment file. */
export function unloadFrames(
  record: LogRecord & { readonly kind: 'change' },
  source: SegmentFrameSource,
): void {
  // The frames are at the end of the record.
  let at = record.at + record.length;
  for (const frame of record.frames.toReversed()) {
    at -= frame.length;
    frame.unload(source, at);
  }
}

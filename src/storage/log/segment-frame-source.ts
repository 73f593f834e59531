import type { Buffer } from 'node:buffer';
import type { FrameSource } from '../../protocol/frame/frame-source.ts';
import { CorruptionError, type CorruptionHandler } from './corruption-error.ts';
import { FileRemovedError, type FileSystem } from './file-system.ts';
import type { LogRecord } from './record-codec.ts';

export const segmentFileName = (segment: number): string => `${segment}.log`;
export const closeMarkerFileName = (segment: number): string => `${segment}.closed`;
/** Returns the number in the name of a segment or close marker, or `undefined` for other files. */
export function parseSegmentNumber(name: string): number | undefined {
  // A number of up to 15 digits is a safe integer.
  const found = /^([1-9]\d{0,14})\.(log|closed)$/.exec(name);
  return found ? Number(found[1]) : undefined;
}

/** How much a scan of small frames or values reads at once. */
const READ_AHEAD_BYTES = 2 ** 14;
/** A scan reads ahead after this many adjacent reads, so that random reads stay short. */
const MIN_ADJACENT_READS = 4;

interface Scan {
  source: SegmentFrameSource | undefined;
  start: number;
  end: number;
  adjacentReads: number;
  buffer: { readonly at: number; readonly bytes: Buffer } | undefined;
}

/** The position of the latest scan in each store. One for each source would take too much memory. */
const lastScans = new WeakMap<FileSystem, Scan>();

const createScan = (): Scan => ({ source: undefined, start: 0, end: 0, adjacentReads: 0, buffer: undefined });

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
    const bytes = this.#readAvailable(at, length);
    if (bytes.length !== length) this.reportCorruption(`byte ${at + bytes.length}, which is missing`);
    return bytes;
  }

  /** A system call for each value would dominate a listing, and one for each small frame a delta. */
  scan(at: number, length: number): Buffer {
    const end = at + length;
    const scan = lastScans.getOrInsertComputed(this.#fs, createScan);
    const isRising = scan.end === at;
    const isAdjacent = scan.source === this && (isRising || scan.start === end);
    scan.source = this;
    scan.start = at;
    scan.end = end;
    if (!isAdjacent || length > READ_AHEAD_BYTES / 2) {
      scan.adjacentReads = 0;
      scan.buffer = undefined;
      return this.read(at, length);
    }
    scan.adjacentReads++;
    if (scan.adjacentReads < MIN_ADJACENT_READS) return this.read(at, length);
    const buffered = readBuffered(scan);
    if (buffered) return buffered;
    const bufferAt = isRising ? at : Math.max(0, end - READ_AHEAD_BYTES);
    scan.buffer = { at: bufferAt, bytes: this.#readAvailable(bufferAt, READ_AHEAD_BYTES) };
    return readBuffered(scan) ?? this.read(at, length);
  }

  #readAvailable(at: number, length: number): Buffer {
    try {
      return this.#fs.read(this.#name, at, length);
    } catch (error) {
      // A removed file is not corruption. Compaction deleted it, and the caller is reading an outdated entry.
      if (error instanceof FileRemovedError) throw error;
      return this.#corruptionHandler.raise(error);
    }
  }

  reportCorruption(what: string): never {
    return this.#corruptionHandler.raise(new CorruptionError(`${this.#name} is corrupt: ${what}`));
  }
}

function readBuffered({ start, end, buffer }: Scan): Buffer | undefined {
  if (!buffer || start < buffer.at || end > buffer.at + buffer.bytes.length) return undefined;
  return buffer.bytes.subarray(start - buffer.at, end - buffer.at);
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

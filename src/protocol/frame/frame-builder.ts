import { isSameBatch } from '../../model/atomic-batch.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { estimateSize } from '../atomic-batch-size.ts';
import { TARGET_FRAME_BYTES } from '../limits.ts';
import { Frame, FrameEntry } from './frame.ts';
import { FRAME_SPAN } from './layout.ts';

/** A stored frame of this size never needs to be split. */
const SMALL_FRAME_BYTES = 2048;

/** Builds frames from writes that are added in any order. */
export class FrameBuilder {
  readonly #buckets = new Map<BucketName, Map<WriterId, Entry[]>>();

  add(bucket: BucketName, entry: Entry): void {
    let writerIds = this.#buckets.get(bucket);
    if (writerIds === undefined) {
      writerIds = new Map();
      this.#buckets.set(bucket, writerIds);
    }
    const entries = writerIds.get(entry.writerId);
    if (entries === undefined) writerIds.set(entry.writerId, [entry]);
    else entries.push(entry);
  }

  /**
   * Returns frames that are each about the size of one message. Frames from the same writer are in ascending
   * order of sequence number.
   */
  frames(): Frame[] {
    const frames: Frame[] = [];
    for (const [bucket, writerIds] of this.#buckets) {
      for (const entries of writerIds.values()) {
        const source = findSourceFrame(entries);
        if (source && source.length <= SMALL_FRAME_BYTES) {
          frames.push(source);
          continue;
        }
        entries.sort((a, b) => a.seq - b.seq);
        for (const part of splitIntoFrames(entries)) {
          frames.push(findSourceFrame(part) ?? Frame.of(bucket, part));
        }
      }
    }
    return frames;
  }
}

/**
 * Returns the frame that these writes came from, if that frame is in memory and contains no other writes.
 * Reusing the frame avoids encoding the writes again.
 */
function findSourceFrame(part: readonly Entry[]): Frame | undefined {
  const [first] = part;
  if (!(first instanceof FrameEntry)) return undefined;
  const { frame } = first;
  if (!frame.isLoaded || frame.count !== part.length) return undefined;
  const isWhole = part.every((entry) => entry instanceof FrameEntry && entry.frame === frame);
  return isWhole ? frame : undefined;
}

export function buildFrames(bucket: BucketName, entries: readonly Entry[]): Frame[] {
  const builder = new FrameBuilder();
  for (const entry of entries) builder.add(bucket, entry);
  return builder.frames();
}

/**
 * A batch with at least this many writes is encoded in its own frames. Such frames are smaller, because they
 * can omit the sequence number and timestamp of each write.
 */
const MIN_SEPARATE_BATCH_WRITES = 64;

/**
 * Splits writes into parts that are each about the size of one message. An atomic batch is either contained
 * in a single part, or split across several parts that contain only writes of that batch.
 * @param writes in ascending order of sequence number
 */
export function* splitIntoFrames(writes: readonly Entry[]): Iterable<Entry[]> {
  let part: Entry[] = [];
  let size = 0;
  let batch = NO_BATCH;
  for (let i = 0; i < writes.length; i++) {
    const write = writes[i] as Entry;
    const bytes = estimateSize(write);
    const firstSeq = part[0]?.seq ?? write.seq;
    const exceedsSpan = write.seq - firstSeq >= FRAME_SPAN;
    let needsNewPart = exceedsSpan || size + bytes > TARGET_FRAME_BYTES;
    const hasBatchEnded = i >= batch.end;
    if (hasBatchEnded) {
      const previous = batch;
      batch = write.batch === undefined ? NO_BATCH : measureBatch(writes, i);
      // A separate batch shares no frame with the writes before or after it.
      if (previous.isSeparate || batch.isSeparate) needsNewPart = true;
      // Any other batch must fit in one frame.
      if (size + batch.bytes > TARGET_FRAME_BYTES) needsNewPart = true;
    }
    if (part.length > 0 && needsNewPart) {
      yield part;
      part = [];
      size = 0;
    }
    part.push(write);
    size += bytes;
  }
  if (part.length > 0) yield part;
  return undefined;
}

interface MeasuredBatch {
  /** The index after the last write of the batch. */
  readonly end: number;
  /**
   * The estimated size of the batch, in bytes. It is 0 if the number of writes alone requires the batch to be
   * encoded in separate frames, because the size is not needed in that case.
   */
  readonly bytes: number;
  readonly isSeparate: boolean;
}

const NO_BATCH: MeasuredBatch = { end: 0, bytes: 0, isSeparate: false };

function measureBatch(writes: readonly Entry[], start: number): MeasuredBatch {
  const first = writes[start] as Entry;
  let end = start + 1;
  while (end < writes.length && isSameBatch(first, writes[end] as Entry)) end++;
  if (end - start >= MIN_SEPARATE_BATCH_WRITES) return { end, bytes: 0, isSeparate: true };
  const bytes = writes.slice(start, end).reduce((sum, write) => sum + estimateSize(write), 0);
  return { end, bytes, isSeparate: bytes > TARGET_FRAME_BYTES };
}

/** Returns the versions of all writes in these frames. */
export function collectDots(frames: readonly Frame[]): VersionVector {
  const dots = new VersionVector();
  for (const { writerId, seqs } of frames) dots.addAll(writerId, seqs);
  return dots;
}

export const collectEntries = (frames: readonly Frame[]): Entry[] => frames.flatMap(({ entries }) => entries);

import type { Random } from '../../../src/model/base/random.ts';
import { wipesBucket } from '../../../src/replica/state/store-interface.ts';
import { type LogRecord, RecordReader } from '../../../src/storage/log/record-codec.ts';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
} from '../../../src/storage/log/segment-frame-source.ts';
import type { CopiedFile, Disk } from './disk.ts';
import type { StateHistory } from './history.ts';
import { FaultyFileSystem } from './faulty-file-system.ts';

/**
 * Describes which keys a corruption affects. The corruption comes either from the disk or from changes made
 * to the files while the store was closed.
 */
export interface Corruption {
  /** The keys in the lost record, as `bucket/key`; `undefined` if any key may be affected. */
  readonly touched: ReadonlySet<string> | undefined;
}

export const NOTHING_LOST: Corruption = { touched: new Set() };
export const UNKNOWN_EXTENT: Corruption = { touched: undefined };

/**
 * Corrupts a few bytes of one file. Replay may mistake the corruption for a torn tail, unless later data
 * proves that the record was flushed.
 */
export function corruptFile(disk: Disk, random: Random, history: StateHistory): Corruption | undefined {
  const name = random.pick([...disk.names.keys()]);
  if (name === undefined) return undefined;
  const file = disk.names.get(name);
  if (file === undefined || file.size === 0) return undefined;
  const fs = new FaultyFileSystem(disk, random, 0);
  const newest = findNewestCheckpoint(disk, fs);
  const records = readRecords(fs, name);
  const at = chooseOffset(records, file.size, random);
  const record = records.find(({ at: start, length }) => start <= at && at < start + length);
  // Never corrupt the first checkpoint of a new store. If no record follows that checkpoint, replay cannot
  // detect the loss and would resume the old store.
  if (record?.kind === 'checkpoint' && record.metadata.segments.length === 0) return undefined;
  const limit = record ? record.at + record.length : file.size;
  const end = Math.min(limit, at + random.integer(1, 80));
  if (random.float() < 0.5) file.bytes.subarray(at, end).fill(0);
  const flippedBit = 1 << random.integer(0, 7);
  file.bytes[at] = (file.bytes[at] as number) ^ flippedBit;
  const number = parseSegmentNumber(name) as number;
  if (!name.endsWith('.log') || !record) return { touched: new Set() };
  if (number >= newest && !isProven(disk, fs, number, record)) {
    // Replay may stop at this record. A state is therefore guaranteed to survive only if it was flushed
    // before this record.
    const safe = history.flushPoints.filter(({ segment, size }) => {
      if (segment === number) return size <= record.at;
      return segment < number;
    });
    history.written = Math.max(0, ...safe.map(({ state }) => state));
    history.flushed = history.written;
  }
  return { touched: record.kind === 'checkpoint' ? undefined : listAffectedKeys(record) };
}

/** Prefers the record of a wipe, which is so short that a uniform choice almost never hits it. */
function chooseOffset(records: readonly LogRecord[], fileSize: number, random: Random): number {
  const wipe = records.find(
    (record) => record.kind === 'change' && record.metadata.copyStates?.some(wipesBucket),
  );
  if (wipe && random.float() < 0.5) return wipe.at + random.integer(0, wipe.length - 1);
  return random.integer(0, fileSize - 1);
}

function listAffectedKeys(record: LogRecord & { kind: 'change' }): Set<string> {
  const keys = record.frames.flatMap((frame) => frame.keys().map((key) => `${frame.bucket}/${key}`));
  const gone = (record.metadata.removed ?? []).map(([bucket, key]) => `${bucket}/${key}`);
  return new Set([...keys, ...gone]);
}

/**
 * Returns the newest segment with a durable checkpoint. That checkpoint records the lengths of the older
 * segments.
 */
function findNewestCheckpoint(disk: Disk, fs: FaultyFileSystem): number {
  const durableSegments = [...disk.names.keys()].filter((name) => {
    const checkpoint = name.endsWith('.log') ? new RecordReader(fs, name).read(0, 'headers') : undefined;
    return checkpoint !== undefined && disk.isDurable(name, checkpoint.length);
  });
  return Math.max(0, ...durableSegments.map((name) => parseSegmentNumber(name) as number));
}

function readRecords(fs: FaultyFileSystem, name: string): LogRecord[] {
  const reader = new RecordReader(fs, name);
  const records: LogRecord[] = [];
  let at: number | undefined = 0;
  while (at !== undefined) {
    const record = reader.read(at, 'headers');
    if (record) records.push(record);
    at = record ? at + record.length : reader.next(at);
  }
  return records;
}

/**
 * Returns whether the disk holds proof that this record was flushed. The proof is either a later record or a
 * close marker, and must itself be durable.
 */
function isProven(disk: Disk, fs: FaultyFileSystem, segment: number, { at }: LogRecord): boolean {
  const name = segmentFileName(segment);
  const closed = closeMarkerFileName(segment);
  const mark = disk.isDurable(closed, 1) ? fs.read(closed, 0, 1024).toString() : '';
  // A close marker counts only if it is complete.
  if (mark.endsWith('}')) return true;
  const proofs = readRecords(fs, name).filter((record) => record.at > at && record.flushedLength > at);
  return proofs.some((record) => disk.isDurable(name, record.at + record.length));
}

/** A backup that copies the files one at a time while the store keeps running. */
export class OnlineBackup {
  readonly files = new Map<string, CopiedFile>();
  /** Index of the last state that had been written to the log when the backup started. */
  readonly minState: number;
  readonly #disk: Disk;
  readonly #left: string[];

  constructor(disk: Disk, random: Random, minState: number) {
    this.minState = minState;
    this.#disk = disk;
    this.#left = [...disk.names.keys()];
    random.shuffle(this.#left);
  }

  /** Copies the next file. The backup fails if that file has been deleted. */
  step(): 'copied' | 'done' | 'failed' {
    const name = this.#left.pop();
    if (name === undefined) return 'done';
    const file = this.#disk.names.get(name);
    if (!file) return 'failed';
    this.files.set(name, file.copy);
    return 'copied';
  }
}

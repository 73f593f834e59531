import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.ts';
import type { FileSystem } from '../../../src/storage/log/file-system.ts';
import { type LogRecord, RecordReader } from '../../../src/storage/log/record-codec.ts';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
} from '../../../src/storage/log/segment-frame-source.ts';

/** The segment numbers that a short test may reach. strace needs the paths before the files exist. */
const POSSIBLE_SEGMENTS = Array.from({ length: 40 }, (_, n) => n + 1);

/** Lists the data files that a store in this directory may create. */
export const listDataPaths = (directory: string): string[] =>
  POSSIBLE_SEGMENTS.flatMap((n) => [
    join(directory, segmentFileName(n)),
    join(directory, closeMarkerFileName(n)),
  ]);

/** The numbers of the segments among these names, oldest first. */
export const parseSegmentNumbers = (names: readonly string[]): number[] =>
  names
    .filter((name) => name.endsWith('.log'))
    .flatMap((name) => parseSegmentNumber(name) ?? [])
    .sort((a, b) => a - b);

/** Returns the number of the newest segment in a data directory, or 0 if there is none. */
export const findNewestSegment = (directory: string): number =>
  parseSegmentNumbers(readdirSync(directory)).at(-1) ?? 0;

/** Returns all readable records of a file. */
export function readRecords(fs: FileSystem, name: string): LogRecord[] {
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

/** How many records at the end of the log are searched for signs of an interrupted compaction. */
const TAIL_RECORDS = 20;

/**
 * Returns whether a peer died during a compaction. This is assumed to be the case if the peer's log ends with
 * records that were copied by compaction.
 */
export function isCompacting(directory: string): boolean {
  const fs = new DiskFileSystem(directory);
  try {
    const last = parseSegmentNumbers(fs.list()).slice(-2);
    const records = last.flatMap((segment) => readRecords(fs, segmentFileName(segment)));
    return records
      .slice(-TAIL_RECORDS)
      .some((record) => record.kind === 'change' && record.metadata.copies === true);
  } finally {
    void fs.close();
  }
}

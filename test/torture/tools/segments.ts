import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.js';
import type { FileSystem } from '../../../src/storage/log/file-system.js';
import { type LogRecord, RecordReader } from '../../../src/storage/log/record-codec.js';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
} from '../../../src/storage/log/segments.js';

/** Segments that a short test makes: where strace looks must be known before they are there. */
const FORESEEN = Array.from({ length: 40 }, (_, n) => n + 1);

/** The paths of the files with the data that a store in this directory may make. */
export const dataPathsIn = (directory: string): string[] =>
  FORESEEN.flatMap((n) => [join(directory, segmentFileName(n)), join(directory, closeMarkerFileName(n))]);

/** The numbers of the segments among these names, oldest first. */
export const segmentsIn = (names: readonly string[]): number[] =>
  names
    .filter((name) => name.endsWith('.log'))
    .flatMap((name) => parseSegmentNumber(name) ?? [])
    .sort((a, b) => a - b);

/** The number of the newest segment in a data directory, 0 without one. */
export const newestIn = (directory: string): number => segmentsIn(readdirSync(directory)).at(-1) ?? 0;

/** All records of a file that can be read. */
export function recordsOf(port: FileSystem, name: string): LogRecord[] {
  const reader = new RecordReader(port, name);
  const records: LogRecord[] = [];
  for (let at: number | undefined = 0; at !== undefined;) {
    const record = reader.read(at, false);
    if (record) records.push(record);
    at = record ? at + record.length : reader.next(at);
  }
  return records;
}

/** Records in which an interrupted compaction shows. */
const LAST = 20;

/** Whether the last records of a dead peer's log copy what stands in old segments. */
export function isCompacting(directory: string): boolean {
  const port = new DiskFileSystem(directory);
  try {
    const last = segmentsIn(port.list()).slice(-2);
    const records = last.flatMap((segment) => recordsOf(port, segmentFileName(segment)));
    return records.slice(-LAST).some((record) => record.kind === 'change' && record.metadata.copies === true);
  } finally {
    void port.close();
  }
}

import type { Buffer } from 'node:buffer';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MemoryFileSystem } from '../../../src/storage/log/memory-file-system.ts';
import type { LogRecord } from '../../../src/storage/log/record-codec.ts';
import { closeMarkerFileName, segmentFileName } from '../../../src/storage/log/segment-frame-source.ts';
import { readRecords, parseSegmentNumbers } from '../tools/segments.ts';

export type StoreFiles = ReadonlyMap<string, Buffer>;

/** Reads the files of a store. */
export const readStoreFiles = (directory: string): StoreFiles =>
  new Map(
    readdirSync(directory)
      .filter((name) => /\.(log|closed)$/.test(name))
      .map((name) => [name, readFileSync(join(directory, name))]),
  );

export interface ExpectedLoss {
  /**
   * The keys that may be lost, formatted as `bucket key`. A key may be lost if its last record is unreadable,
   * or lies after a torn tail of the log. All other keys must survive.
   */
  readonly keys: ReadonlySet<string>;
  /**
   * Whether the loss may go unreported. If nothing proves that the end of the log was flushed, replay may
   * silently discard it as a torn tail.
   */
  readonly mayBeSilent: boolean;
}

export function computeExpectedLoss(before: StoreFiles, after: StoreFiles): ExpectedLoss {
  const fs = new MemoryFileSystem();
  for (const [name, bytes] of before) {
    fs.create(name);
    fs.append(name, [bytes], () => undefined);
  }
  const isSame = (name: string, from = 0, to?: number): boolean => {
    const was = before.get(name)?.subarray(from, to);
    const is = after.get(name)?.subarray(from, to);
    if (!was || !is) return false;
    return is.equals(was);
  };
  const keys = new Set<string>();
  const segments = parseSegmentNumbers([...before.keys()]);
  let end = Infinity;
  for (const segment of segments) {
    const name = segmentFileName(segment);
    const records = readRecords(fs, name);
    const isIntact = ({ at, length }: LogRecord): boolean => isSame(name, at, at + length);
    if (segment === segments.at(-1) && !isSame(closeMarkerFileName(segment))) {
      end = findTornTail(records, isIntact);
    }
    for (const record of records) {
      if (record.kind === 'checkpoint') continue;
      const isLost = !isIntact(record) || record.at >= end;
      if (isLost) {
        for (const key of [...listWrittenKeys(record), ...listRemovedKeys(record)]) keys.add(key);
      }
      // If a later intact record writes the key again, the key no longer counts as lost. This applies only to
      // the `lww` bucket. A later record that removes the key does not count, because it cannot restore the
      // lost data.
      else {
        for (const key of listWrittenKeys(record)) {
          if (key.startsWith('default ')) keys.delete(key);
        }
      }
    }
  }
  return { keys, mayBeSilent: end < Infinity };
}

/**
 * Returns the offset of the first corrupt record. Replay may mistake that record for a torn tail (an
 * incomplete last write). Returns `Infinity` if no record is corrupt, or if a later record proves that the
 * corrupt one was flushed.
 */
function findTornTail(records: readonly LogRecord[], isIntact: (record: LogRecord) => boolean): number {
  const first = records.find((record) => !isIntact(record));
  if (!first) return Infinity;
  const wasFlushed = records.some((record) => isIntact(record) && record.flushedLength > first.at);
  return wasFlushed ? Infinity : first.at;
}

type Change = LogRecord & { kind: 'change' };

const listWrittenKeys = ({ frames }: Change): string[] =>
  frames.flatMap((frame) => frame.keys().map((key) => formatKey(frame.bucket, key)));

const listRemovedKeys = ({ metadata }: Change): string[] =>
  (metadata.removed ?? []).map(([bucket, key]) => formatKey(bucket, key));

/** Maps the internal key of a set member to the key of its set. */
const formatKey = (bucket: string, key: string): string => `${bucket} ${key.split('\0', 1)[0] ?? key}`;

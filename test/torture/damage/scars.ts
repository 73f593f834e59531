import type { Buffer } from 'node:buffer';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MemoryFileSystem } from '../../../src/storage/log/memory-file-system.js';
import type { LogRecord } from '../../../src/storage/log/record-codec.js';
import { closeMarkerFileName, segmentFileName } from '../../../src/storage/log/segments.js';
import { recordsOf, segmentsIn } from '../tools/segments.js';

export type Contents = ReadonlyMap<string, Buffer>;

/** The files of a store, as they are now. */
export const contentsOf = (directory: string): Contents =>
  new Map(
    readdirSync(directory)
      .filter((name) => /\.(log|closed)$/.test(name))
      .map((name) => [name, readFileSync(join(directory, name))]),
  );

export interface Scars {
  /** Keys, `bucket key`, whose last record cannot be read any more, or is not known to have been one. All others must survive. */
  readonly keys: ReadonlySet<string>;
  /** Nothing proves that the end of the log had come to the disk: it may be taken for torn, without a word. */
  readonly areSilent: boolean;
}

export function scarsOf(before: Contents, after: Contents): Scars {
  const port = new MemoryFileSystem();
  for (const [name, bytes] of before) {
    port.create(name);
    port.append(name, [bytes], () => undefined);
  }
  const isSame = (name: string, from = 0, to?: number): boolean => {
    const [was, is] = [before.get(name)?.subarray(from, to), after.get(name)?.subarray(from, to)];
    return was !== undefined && is?.equals(was) === true;
  };
  const keys = new Set<string>();
  const segments = segmentsIn([...before.keys()]);
  let end = Infinity;
  for (const segment of segments) {
    const name = segmentFileName(segment);
    const records = recordsOf(port, name);
    const isWell = ({ at, length }: LogRecord): boolean => isSame(name, at, at + length);
    if (segment === segments.at(-1) && !isSame(closeMarkerFileName(segment))) end = endOf(records, isWell);
    for (const record of records) {
      if (record.kind === 'checkpoint') continue;
      const isLost = !isWell(record) || record.at >= end;
      if (isLost) for (const key of [...writtenIn(record), ...goneIn(record)]) keys.add(key);
      // Under other policies what comes later stands beside it. That a write is gone says nothing of what it had replaced.
      else for (const key of writtenIn(record)) if (key.startsWith('default ')) keys.delete(key);
    }
  }
  return { keys, areSilent: end < Infinity };
}

/** Where the newest segment ends for who reads it: at the first damage, if no later record knows that it was on the disk. */
function endOf(records: readonly LogRecord[], isWell: (record: LogRecord) => boolean): number {
  const first = records.find((record) => !isWell(record));
  if (!first) return Infinity;
  return records.some((record) => isWell(record) && record.from > first.at) ? Infinity : first.at;
}

type Change = LogRecord & { kind: 'change' };

const writtenIn = ({ frames }: Change): string[] =>
  frames.flatMap((frame) => frame.keys().map((key) => nameOf(frame.bucket, key)));

const goneIn = ({ metadata }: Change): string[] =>
  (metadata.gone ?? []).map(([bucket, key]) => nameOf(bucket, key));

/** Each member of a set has a key of its own, behind that of the set. */
const nameOf = (bucket: string, key: string): string => `${bucket} ${key.split('\0', 1)[0] ?? key}`;

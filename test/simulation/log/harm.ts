import type { Random } from '../../../src/model/base/random.js';
import { type LogRecord, RecordReader } from '../../../src/storage/log/record-codec.js';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
} from '../../../src/storage/log/segments.js';
import type { CopiedFile, Disk } from './disk.js';
import type { History } from './history.js';
import { SimFileSystem } from './sim-port.js';

/** What was done to the files while nobody looked, or what the disk itself has got wrong. */
export interface Harm {
  /** Keys of which the lost record said something, `bucket/key`; `undefined`: nobody knows. */
  readonly touched: ReadonlySet<string> | undefined;
}

export const NOTHING_LOST: Harm = { touched: new Set() };
export const WHO_KNOWS: Harm = { touched: undefined };

/** Damages a few bytes of one file. What nothing proves to have been flushed may then be taken for a torn end. */
export function damage(disk: Disk, random: Random, history: History): Harm | undefined {
  const name = random.pick([...disk.names.keys()]);
  const file = name === undefined ? undefined : disk.names.get(name);
  if (name === undefined || file === undefined || file.size === 0) return undefined;
  const port = new SimFileSystem(disk, random, 0);
  const newest = newestHead(disk, port);
  const at = random.integer(0, file.size - 1);
  const record = recordsOf(port, name).find((one) => one.at <= at && at < one.at + one.length);
  // Without the first head of a new life, and nothing behind it, the former one goes on: nobody can know better.
  if (record?.kind === 'checkpoint' && record.metadata.segments.length === 0) return undefined;
  const end = Math.min(record ? record.at + record.length : file.size, at + random.integer(1, 80));
  if (random.float() < 0.5) file.bytes.subarray(at, end).fill(0);
  file.bytes[at] = (file.bytes[at] as number) ^ (1 << random.integer(0, 7));
  const number = parseSegmentNumber(name) as number;
  if (!name.endsWith('.log') || !record) return { touched: new Set() };
  if (number >= newest && !isProven(disk, port, number, record)) {
    // Only what was confirmed when the log ended before this place is safe.
    const safe = history.marks.filter(
      ({ segment, size }) => segment < number || (segment === number && size <= record.at),
    );
    history.flushed = history.written = Math.max(0, ...safe.map(({ state }) => state));
  }
  return { touched: record.kind === 'checkpoint' ? undefined : touchedBy(record) };
}

function touchedBy(record: LogRecord & { kind: 'change' }): Set<string> {
  const keys = record.frames.flatMap((frame) => frame.keys().map((key) => `${frame.bucket}/${key}`));
  const gone = (record.metadata.gone ?? []).map(([bucket, key]) => `${bucket}/${key}`);
  return new Set([...keys, ...gone]);
}

/** The newest segment whose head will be there whatever happens next: it tells the lengths of the others. */
function newestHead(disk: Disk, port: SimFileSystem): number {
  const heads = [...disk.names.keys()].filter((name) => {
    const head = name.endsWith('.log') ? new RecordReader(port, name).read(0, false) : undefined;
    return head !== undefined && disk.holds(name, head.length);
  });
  return Math.max(0, ...heads.map((name) => parseSegmentNumber(name) as number));
}

function recordsOf(port: SimFileSystem, name: string): LogRecord[] {
  const reader = new RecordReader(port, name);
  const records: LogRecord[] = [];
  for (let at: number | undefined = 0; at !== undefined;) {
    const record = reader.read(at, false);
    if (record) records.push(record);
    at = record ? at + record.length : reader.next(at);
  }
  return records;
}

/** Whether something that can still be read, whatever happens next, says that this record had been on the disk. */
function isProven(disk: Disk, port: SimFileSystem, segment: number, { at }: LogRecord): boolean {
  const [name, closed] = [segmentFileName(segment), closeMarkerFileName(segment)];
  const mark = disk.holds(closed, 1) ? port.read(closed, 0, 1024).toString() : '';
  // Written whole, or not at all.
  if (mark.endsWith('}')) return true;
  return recordsOf(port, name).some(
    (record) => record.at > at && record.from > at && disk.holds(name, record.at + record.length),
  );
}

/** The files as somebody reads them one after the other, while the store goes on. */
export class SlowCopy {
  readonly files = new Map<string, CopiedFile>();
  /** The state that had been written when it was begun. */
  readonly least: number;
  readonly #disk: Disk;
  readonly #left: string[];

  constructor(disk: Disk, random: Random, least: number) {
    this.least = least;
    this.#disk = disk;
    random.shuffle((this.#left = [...disk.names.keys()]));
  }

  /** @returns whether there is more to copy; `undefined`: a file is gone, and whoever copies is told that it has failed */
  step(): boolean | undefined {
    const name = this.#left.pop();
    if (name === undefined) return false;
    const file = this.#disk.names.get(name);
    if (!file) return undefined;
    this.files.set(name, file.copy);
    return true;
  }
}

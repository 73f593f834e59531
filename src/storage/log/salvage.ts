import type { BucketName } from '../../model/base/ids.js';
import type { Entry } from '../../model/entry.js';
import type { Intervals } from '../../model/vector/intervals.js';
import { lww } from '../../model/policies/lww.js';
import type { Policy } from '../../model/policies/policy.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { scan } from '../../replica/anti-entropy/scan.js';
import { BatchCutter } from '../../protocol/batch-size.js';
import { type Frame, FrameEntry } from '../../protocol/frame/frame.js';
import { Index } from '../index/index.js';
import { Alarm } from './corruption-handler.js';
import { Grouped } from '../../protocol/frame/group.js';
import { apply } from './changes.js';
import { DamagedLog } from './corruption-error.js';
import type { Port } from './file-system.js';
import { type LogRecord, RecordReader } from './record.js';
import type { Replayed } from './replayed.js';
import { logName, SegmentShelf, shelve } from './segments.js';

export interface Salvaged {
  readonly bucket: BucketName;
  readonly entries: readonly Entry[];
}

type Change = LogRecord & { readonly kind: 'change' };

/** In one part: entries, and bytes of their frames. */
const MOST = 1_000;
const MOST_BYTES = 2 ** 20;

const ALL_SEQS: Intervals = [1, Number.MAX_SAFE_INTEGER];

/**
 * All that stood in the segments of a life that ended by damage, as far as it can be read: drops hold there too. Where several writes
 * are found under a key, the policy of its bucket judges.
 */
export class Salvage {
  readonly #port: Port;
  /** Of each life of the store: what one replaced says nothing of what another one held. */
  readonly #lives: Index[] = [];
  /** Raised when something cannot be read any more that was found. */
  readonly alarm = new Alarm();
  /** Places at which records are missing, and writes that cannot be read. */
  unreadable = 0;

  constructor(port: Port) {
    this.#port = port;
  }

  /** Reads the segments, oldest first. Every `yield` is a moment for others to have their turn. */
  *read(segments: Replayed['aside']): Generator<undefined, void> {
    for (const [segment, length] of segments) {
      if (!this.#port.list().includes(logName(segment))) {
        this.unreadable++;
        continue;
      }
      const reader = new RecordReader(this.#port, logName(segment));
      const shelf = new SegmentShelf(this.#port, segment, this.alarm);
      for (const { at, record } of reader.all(length, false)) {
        if (record?.kind === 'head') this.#enter(record.note.segments.length === 0);
        else if (record) this.#take(record, segment, shelf, reader.read(at, true) !== undefined);
        else this.unreadable++;
        yield;
      }
    }
  }

  #enter(isNewLife: boolean): void {
    if (isNewLife || this.#lives.length === 0) this.#lives.push(new Index());
  }

  #take(record: Change, segment: number, shelf: SegmentShelf, isWhole: boolean): void {
    this.#enter(false);
    shelve(record, shelf);
    const life = this.#lives.at(-1) as Index;
    if (isWhole) apply(life, segment, record.frames, record.note);
    else {
      const frames = this.#readableOf(record, segment);
      apply(life, segment, frames, { beside: frames.length });
    }
  }

  /** What is left of a damaged record takes nothing away: what it had replaced may be the best there is. */
  #readableOf({ frames }: Change, segment: number): Frame[] {
    const all = new Index();
    apply(all, segment, frames, { beside: frames.length });
    const readable = new Grouped();
    for (const bucket of all.buckets)
      for (const entry of [...all.all(bucket)].flat())
        if (isReadable(entry)) readable.add(bucket, entry);
        else this.unreadable++;
    return readable.frames();
  }

  /**
   * Yields the salvaged entries in parts that fit into one turn. As in a delta, superseding writes come first
   * and no part ends inside an atomic batch, so the store holds whole batches after each part.
   * @param buckets provides the policies; a bucket that is missing there counts as last-writer-wins
   */
  *found(buckets?: ReadonlyMap<BucketName, { readonly policy: Policy }>): Generator<Salvaged, void> {
    for (const life of this.#lives)
      for (const bucket of life.buckets) {
        const policy = buckets?.get(bucket)?.policy ?? lww;
        const vector = new VersionVector(Array.from(life.origins(bucket), (origin) => [origin, ALL_SEQS]));
        const all = scan(life, { name: bucket, vector, policy }, new VersionVector(), new Map());
        for (const entries of splitIntoParts(all)) yield { bucket, entries };
      }
  }
}

function* splitIntoParts(all: Iterable<Entry>): Generator<Entry[], void> {
  let [entries, bytes, cutter] = [[] as Entry[], 0, new BatchCutter()];
  for (const entry of all) {
    if (cutter.endsBefore(entries.at(-1), entry, entries.length >= MOST || bytes >= MOST_BYTES)) {
      yield entries;
      [entries, bytes, cutter] = [[], 0, new BatchCutter()];
    }
    entries.push(entry);
    bytes += sizeOf(entry);
  }
  if (entries.length > 0) yield entries;
}

/** About, without reading it. */
const sizeOf = (entry: Entry): number =>
  entry instanceof FrameEntry ? entry.frame.length / entry.frame.count : 0;

function isReadable(entry: Entry): boolean {
  try {
    return entry.value === null || entry.value.length > 0;
  } catch (error) {
    if (error instanceof DamagedLog) return false;
    throw error;
  }
}

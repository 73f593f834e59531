import { RumeurError } from '../../model/base/errors.js';
import type { OriginId, PeerId } from '../../model/base/ids.js';
import { Index } from '../index/index.js';
import { FORMAT, type HeadNote } from '../state/metadata-records.js';
import { SmallState } from '../state/store-metadata.js';
import { apply } from './changes.js';
import { Alarm } from './corruption-handler.js';
import { DamagedLog } from './corruption-error.js';
import type { Port, Trace } from './file-system.js';
import { type LogRecord, RecordReader } from './record.js';
import type { Replayed } from './replayed.js';
import { closedName, logName, numberOf, SegmentShelf, shelve } from './segments.js';
import { NO_PLEDGE } from '../../replica/core/hard-state.js';

/** What is found in a directory. */
export interface Found extends Replayed {
  /** Those of the last run; `undefined`: there was no log. */
  readonly ids: { readonly peer: PeerId; readonly origin: OriginId } | undefined;
  /** It was closed in order, and nobody has touched it since. */
  readonly isUntouched: boolean;
  /** Its files are others than those that were written: a copy of them. */
  readonly isCopy: boolean;
}

/** Puts in memory what a log says. Every `yield` is a moment for others to have their turn. */
export class Replay {
  readonly #port: Port;
  readonly #index = new Index();
  readonly #state = new SmallState();
  readonly #alarm = new Alarm();
  #aside: Replayed['aside'] = [];

  constructor(port: Port) {
    this.#port = port;
  }

  /** Estimated heap bytes of what has been loaded so far. */
  get indexBytes(): number {
    return this.#index.heapBytes;
  }

  /**
   * @param renews the last life of the store ended by damage: a new one begins, and what is there is set aside
   * @throws DamagedLog; RumeurError `CONFIG_INVALID` if another version of Rumeur wrote the log
   */
  *run(renews: boolean): Generator<undefined, Found, undefined> {
    const numbers = [...new Set(this.#port.list().map(numberOf))]
      .filter((n) => n !== undefined)
      .sort((a, b) => a - b);
    const next = (numbers.at(-1) ?? 0) + 1;
    const segments = numbers.filter((n) => this.#port.list().includes(logName(n)));
    const newest = this.#newestHead(segments, renews);
    if (newest) checkFormat(newest.head);
    if (!renews) this.#checkClosed(numbers, newest?.segment ?? 0);
    const found = { index: this.#index, state: this.#state, alarm: this.#alarm, next, isUntouched: false };
    const isCopy = newest !== undefined && this.#isCopy(newest);
    if (newest === undefined || renews) {
      if (newest) yield* this.#recall(newest.segment);
      const aside = renews ? this.#all(segments, newest) : [];
      return { ...found, segments: [], aside, ids: newest?.head, isCopy };
    }
    const { head, segment } = newest;
    const list: [number, number][] = [];
    for (const [n, length] of head.segments) {
      yield* this.#replay(n, length);
      list.push([n, length]);
    }
    const end = yield* this.#replay(segment, undefined);
    list.push([segment, end]);
    const isUntouched = this.#wasClosed(segment, end) && segment === numbers.at(-1);
    const ids = { peer: head.peer, origin: this.#state.origin ?? head.origin };
    return { ...found, segments: list, aside: this.#aside, ids, isUntouched, isCopy };
  }

  /**
   * What the former life knew of others, as far as it can be read, and the policies of its buckets. What it covered it may not hold
   * any more: that is not taken over (rule 15 of the replication).
   */
  *#recall(segment: number): Generator<undefined, void> {
    for (const { record } of new RecordReader(this.#port, logName(segment)).all(Infinity, false)) {
      if (record) this.#remember(record);
      yield;
    }
    const former = [...this.#state.buckets];
    this.#state.buckets.clear();
    for (const [name, { policy, ledger }] of former) {
      const bucket = this.#state.bucket(name);
      bucket.policy = policy;
      // Nor are its votes: the last one may be what cannot be read.
      bucket.ledger = ledger && { pledge: { ...NO_PLEDGE, founding: ledger.pledge.founding }, tail: [] };
    }
  }

  /** All that a life that ended by damage was made of, and what it had set aside itself, as far as it is there. */
  #all(
    segments: readonly number[],
    newest: { segment: number; head: HeadNote } | undefined,
  ): Replayed['aside'] {
    const former = newest?.head.segments ?? [];
    const later = segments.filter((n) => newest === undefined || n >= newest.segment);
    const all = [
      ...this.#aside,
      ...former,
      ...later.map((n) => [n, this.#port.trace(logName(n)).size] as const),
    ];
    return all.filter(([n]) => segments.includes(n));
  }

  /** The newest whole head tells which segments count. */
  #newestHead(segments: readonly number[], renews: boolean): { segment: number; head: HeadNote } | undefined {
    for (const segment of [...segments].reverse()) {
      const reader = new RecordReader(this.#port, logName(segment));
      const record = reader.read(0, false);
      if (record?.kind === 'head') return { segment, head: record.note };
      if (!renews && this.#isFlushedBeyond(reader, 0)) throw withoutHead(logName(segment));
    }
    return undefined;
  }

  /** Whoever noted that it closed a segment had brought all of that to the disk before. @param newest the newest one with a sound head */
  #checkClosed(numbers: readonly number[], newest: number): void {
    const names = this.#port.list();
    const lost = numbers.find((n) => n > newest && names.includes(closedName(n)));
    if (lost === undefined) return;
    const name = logName(lost);
    throw names.includes(name) ? withoutHead(name) : new DamagedLog(`${name} is gone`, name);
  }

  /** @param length as a later head tells it; `undefined` of the newest segment. @returns where it ends */
  *#replay(segment: number, length: number | undefined): Generator<undefined, number, undefined> {
    const name = logName(segment);
    const reader = new RecordReader(this.#port, name);
    const size = this.#port.list().includes(name) ? this.#port.trace(name).size : 0;
    if (size < (length ?? 0)) throw new DamagedLog(`${name} has lost its end`, name, size);
    const shelf = new SegmentShelf(this.#port, segment, this.#alarm);
    let yieldAt = PIECE;
    let at = 0;
    while (at < (length ?? size)) {
      const record = reader.read(at, length === undefined);
      if (record === undefined) {
        if (length === undefined && !this.#isFlushedBeyond(reader, at)) break;
        throw new DamagedLog(`${name} is damaged at byte ${at}`, name, at);
      }
      this.#take(record, segment, shelf);
      at += record.length;
      if (at < yieldAt) continue;
      yieldAt = at + PIECE;
      yield;
    }
    return at;
  }

  #take(record: LogRecord, segment: number, shelf: SegmentShelf): void {
    this.#remember(record);
    if (record.kind === 'head') return;
    apply(this.#index, segment, record.frames, record.note);
    shelve(record, shelf);
  }

  /** All of it but the writes. */
  #remember(record: LogRecord): void {
    if (record.kind === 'head') {
      this.#aside = record.note.aside ?? [];
      return this.#state.reset(record.note);
    }
    const { note, frames } = record;
    if (note.restored === true) this.#aside = [];
    if (note.copies !== true) for (const frame of frames) this.#state.cover(frame);
    this.#state.replay(note);
  }

  /** Whether a whole record further on proves that this place was on the disk: then it is damaged, and not the torn end of the log. */
  #isFlushedBeyond(reader: RecordReader, at: number): boolean {
    for (let next = reader.next(at); next !== undefined; next = reader.next(next)) {
      const record = reader.read(next, false);
      if (record !== undefined && record.from > at) return true;
    }
    return false;
  }

  #isCopy({ segment, head }: { segment: number; head: HeadNote }): boolean {
    return this.#port.trace(logName(segment)).inode !== head.inode;
  }

  #wasClosed(segment: number, end: number): boolean {
    const closed = this.#closedTrace(segment);
    if (closed === undefined) return false;
    // Of a copy too.
    const name = logName(segment);
    if (end !== closed.size) throw new DamagedLog(`${name} was closed in order and ends early`, name, end);
    const found = this.#port.trace(name);
    return closed.inode === found.inode && closed.changed === found.changed;
  }

  /** What the log was like when it was closed in order; `undefined` when it was not, as far as one can tell. */
  #closedTrace(segment: number): Trace | undefined {
    const name = closedName(segment);
    if (!this.#port.list().includes(name)) return undefined;
    try {
      return JSON.parse(this.#port.read(name, 0, 1024).toString()) as Trace;
    } catch (error) {
      if (error instanceof SyntaxError) return undefined;
      throw error;
    }
  }
}

const withoutHead = (name: string): DamagedLog => new DamagedLog(`${name} has no sound head`, name);

/** Bytes of the log between two yields. Their keys may take four times as much heap. */
const PIECE = 2 ** 17;

/** Refuses a log in another format before any of its frames is read: their checks would look like damage. */
function checkFormat({ format }: HeadNote): void {
  if (format === FORMAT) return;
  throw new RumeurError(
    'CONFIG_INVALID',
    `the data directory has format ${format}, but this version of Rumeur reads only format ${FORMAT}`,
    {
      hint: 'nothing was changed: export the data with the version that wrote it, and import it into an empty data directory',
    },
  );
}

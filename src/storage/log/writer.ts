import type { Buffer } from 'node:buffer';
import type { Frame } from '../../protocol/frame/frame.js';
import type { ChangeNote, HeadNote } from '../state/metadata-records.js';
import type { Alarm } from './corruption-handler.js';
import type { Done, Port } from './file-system.js';
import type { Replayed } from './replayed.js';
import { encodeHeader, seal } from './record.js';
import { closedName, logName, numberOf, SegmentShelf } from './segments.js';

/** What a head says, but for what is only known when it is written. */
export type DraftHead = Omit<HeadNote, 'inode' | 'segments' | 'aside'>;

type Item =
  | {
      readonly kind: 'change';
      readonly header: Buffer;
      readonly frames: readonly Frame[];
      /** All that was found in the segments that are set aside is back. */
      readonly restores: boolean;
    }
  | { readonly kind: 'head'; readonly segment: number; readonly head: DraftHead }
  /** What stood in the segment has been written again before this place. */
  | { readonly kind: 'retired'; readonly segment: number };

/** @param isDoubtful nobody knows what of the log is on the disk: it must not be built upon */
export type OnWriteFailed = (error: unknown, isDoubtful: boolean) => void;

/**
 * The only one that writes. What is queued is written in groups, each flushed before the next begins, and in its order: so every
 * record tells how much before it is on the disk. The rules are in docs/LOG.md.
 */
export class LogWriter {
  readonly #port: Port;
  readonly #alarm: Alarm;
  readonly #mostWaiting: number;
  readonly #onFailed: OnWriteFailed;
  /** Those that count, oldest first, the one being written last, with their lengths. */
  readonly segments: Map<number, number>;
  aside: Replayed['aside'];
  #queue: Item[] = [];
  #waitingBytes = 0;
  #busy = false;
  #ended = false;
  /** What a process that was killed has written may not be on the disk yet, nor its names, nor a new head: nothing is written behind them. */
  #areNamesFlushed = false;
  /** How much of the present segment has been written, and how much of that is on the disk. */
  #written = 0;
  #flushed = 0;
  /** Counts what was queued; up to where it was written and flushed. */
  #queued = 0;
  #writtenUpTo = 0;
  #flushedUpTo = 0;
  #wanted: { upTo: number; isFlushed: boolean; done: () => void }[] = [];

  constructor(
    port: Port,
    { segments, aside, alarm }: Pick<Replayed, 'segments' | 'aside' | 'alarm'>,
    mostWaiting: number,
    onFailed: OnWriteFailed,
  ) {
    this.#mostWaiting = mostWaiting;
    this.#port = port;
    this.segments = new Map(segments);
    this.#written = this.segments.get(this.current) ?? 0;
    this.aside = aside;
    this.#alarm = alarm;
    this.#onFailed = onFailed;
  }

  /** Bytes that were queued and are not written. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** @returns how many bytes that takes */
  change(frames: readonly Frame[], note: ChangeNote): number {
    const header = encodeHeader({ kind: 'change', note, frames });
    const bytes = frames.reduce((sum, { length }) => sum + length, header.length);
    this.#add({ kind: 'change', header, frames, restores: note.restored === true });
    this.#waitingBytes += bytes;
    if (this.#waitingBytes > this.#mostWaiting) this.#run();
    return bytes;
  }

  begin(segment: number, head: DraftHead): void {
    this.#add({ kind: 'head', segment, head });
  }

  retire(segment: number): void {
    this.#add({ kind: 'retired', segment });
  }

  #add(item: Item): void {
    this.#queue.push(item);
    this.#queued++;
  }

  /** Calls back when all that was queued so far has been handed to the system, or is on the disk. */
  when(state: 'written' | 'flushed', done: () => void): void {
    const isFlushed = state === 'flushed';
    this.#wanted.push({ upTo: this.#queued, isFlushed, done });
    // What else comes in this turn goes with it.
    if (!this.#busy) this.#port.soon(() => this.#run());
  }

  get hasEnded(): boolean {
    return this.#ended;
  }

  /** Nothing is written any more, and nobody is called back. */
  end(): void {
    this.#ended = true;
  }

  #run(): void {
    if (this.#busy || this.#ended) return;
    const done = this.#takeDone();
    try {
      this.#goOn();
    } catch (error) {
      this.#fail(error, false);
    }
    // Behind it, as they may want more.
    this.#tell(done);
  }

  #tell(done: readonly { done: () => void }[]): void {
    if (!this.#ended) for (const one of done) one.done();
  }

  #goOn(): void {
    const isWanted = this.#wanted.length > 0 || this.#waitingBytes > this.#mostWaiting;
    if (!isWanted) return;
    const [first] = this.#queue;
    const isAwaited = this.#wanted.some(({ upTo, isFlushed }) => isFlushed && upTo <= this.#writtenUpTo);
    const isNew = this.#flushed === 0 && this.#written > 0;
    // A flushed record must not follow a lost one.
    const isSealed = first?.kind !== 'head' || this.#flushed === this.#written;
    if (!this.#areNamesFlushed) this.#flushNames();
    else if (first === undefined || isAwaited || isNew || !isSealed) this.#flush();
    else if (first.kind === 'head') this.#begin(first.segment, first.head);
    else this.#write();
  }

  #takeDone(): readonly { done: () => void }[] {
    const isDone = ({ upTo, isFlushed }: { upTo: number; isFlushed: boolean }): boolean =>
      upTo <= (isFlushed ? this.#flushedUpTo : this.#writtenUpTo);
    const done = this.#wanted.filter(isDone);
    if (done.length > 0) this.#wanted = this.#wanted.filter((one) => !isDone(one));
    return done;
  }

  /** The segment that is being written. */
  get current(): number {
    return [...this.segments.keys()].at(-1) ?? 0;
  }

  #write(): void {
    const end = this.#queue.findIndex(({ kind }) => kind === 'head');
    const items = this.#queue.splice(0, end < 0 ? this.#queue.length : end);
    const name = logName(this.current);
    const parts: Uint8Array[] = [];
    const placed: { frame: Frame; at: number }[] = [];
    let at = this.#written;
    for (const item of items) {
      if (item.kind === 'retired') this.segments.delete(item.segment);
      if (item.kind !== 'change') continue;
      const { header } = item;
      if (item.restores) this.aside = [];
      parts.push(seal(header, name, at, this.#flushed));
      at += header.length;
      this.#waitingBytes -= header.length;
      for (const frame of item.frames) {
        parts.push(frame.bytes);
        placed.push({ frame, at });
        at += frame.length;
        this.#waitingBytes -= frame.length;
      }
    }
    const upTo = this.#writtenUpTo + items.length;
    const shelf = new SegmentShelf(this.#port, this.current, this.#alarm);
    this.#perform(
      (done) => this.#port.append(name, parts, done),
      false,
      () => {
        this.#written = at;
        this.#writtenUpTo = upTo;
        this.segments.set(this.current, at);
        for (const one of placed) one.frame.shelve(shelf, one.at);
      },
    );
  }

  #flush(): void {
    const [length, upTo] = [this.#written, this.#writtenUpTo];
    this.#perform(
      (done) => this.#port.flush(logName(this.current), done),
      true,
      () => {
        const isFirst = this.#flushed === 0;
        this.#flushed = length;
        this.#flushedUpTo = upTo;
        // The head counts now: so older segments may go.
        if (isFirst && upTo > 0) this.#clear();
      },
    );
  }

  #flushNames(): void {
    this.#perform(
      (done) => this.#port.flushNames(done),
      true,
      () => (this.#areNamesFlushed = true),
    );
  }

  #begin(segment: number, draft: DraftHead): void {
    const name = logName(segment);
    this.#port.create(name);
    const head: HeadNote = {
      ...draft,
      inode: this.#port.trace(name).inode,
      segments: [...this.segments],
      ...(this.aside.length === 0 ? {} : { aside: this.aside }),
    };
    const header = seal(encodeHeader({ kind: 'head', note: head }), name, 0, 0);
    this.#perform(
      (done) => this.#port.append(name, [header], done),
      false,
      () => {
        this.#queue.shift();
        this.#writtenUpTo++;
        this.#written = header.length;
        this.#flushed = 0;
        this.#areNamesFlushed = false;
        this.segments.set(segment, header.length);
      },
    );
  }

  /** Removes what no head that counts lists any more. */
  #clear(): void {
    const isOver = (name: string): boolean => {
      const number = numberOf(name);
      if (number === undefined) return false;
      return (
        name === closedName(number) || !(this.segments.has(number) || this.aside.some(([n]) => n === number))
      );
    };
    const over = this.#port.list().filter(isOver);
    if (over.length > 0) this.#port.remove(over);
  }

  #perform(deed: (done: Done) => void, isDoubtful: boolean, then: () => unknown): void {
    this.#busy = true;
    deed((error) => {
      if (this.#ended) return;
      this.#busy = false;
      if (error !== undefined && error !== null) return this.#fail(error, isDoubtful);
      try {
        then();
      } catch (thrown) {
        return this.#fail(thrown, false);
      }
      this.#run();
    });
  }

  #fail(error: unknown, isDoubtful: boolean): void {
    this.end();
    this.#onFailed(error, isDoubtful);
  }
}

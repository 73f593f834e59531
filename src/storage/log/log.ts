import { Buffer } from 'node:buffer';
import { type OriginId, type PeerId } from '../../model/base/ids.js';
import type { Batch } from '../../replica/state/batch.js';
import { FRAME_BYTES, type Index } from '../index/index.js';
import type { SmallState } from '../state/store-metadata.js';
import { FORMAT } from '../state/metadata-records.js';
import type { Alarm } from './corruption-handler.js';
import { apply, toFrames } from './changes.js';
import { type CompactionLimits, Compactor } from './compactor.js';
import { type Done, FileIsGone, type Port } from './file-system.js';
import type { Replayed } from './replayed.js';
import { closedName, logName } from './segments.js';
import { LogWriter } from './writer.js';

export interface LogLimits extends CompactionLimits {
  /** A segment ends at this size, or at a part of what stands where that is more: in bytes. */
  readonly segmentBytes: number;
  /** When more waits to be written, it is not kept waiting for company: in bytes. */
  readonly waitingBytes: number;
}

export const LIMITS: LogLimits = {
  segmentBytes: 4 * 2 ** 20,
  waitingBytes: 2 ** 20,
  slackBytes: 8 * 2 ** 20,
  manySegments: 24,
};
const SEGMENT_SHARE = 1 / 8;

export interface LogEvents {
  /**
   * Nothing is written any more. @param isDoubtful what is in the log must not be built upon
   * @returns what callers get to see from now on
   */
  failed(error: unknown, isDoubtful: boolean): Error;
}

/**
 * The store: a log of frames, and in memory where each key's writes lie in it. Deterministic but for what the port does; the rules that it
 * keeps, each with what breaks without it, are in docs/LOG.md.
 */
export class Log {
  readonly index: Index;
  readonly state: SmallState;
  readonly peer: PeerId;
  readonly #port: Port;
  readonly #writer: LogWriter;
  readonly #compactor: Compactor;
  readonly #events: LogEvents;
  readonly #segmentBytes: number;
  /** The number of the segment into which goes what is queued now, and the bytes of it. */
  #segment: number;
  #filled = 0;
  /** Frames that were replayed or committed since `renew` last started. */
  #unmergedFrames: number;
  #isCompacting = false;
  #isClosing = false;
  /** Those that are not compacted, oldest first, up to that one. */
  readonly #segments: number[];
  #failure: Error | undefined;

  /** Begins a new segment: `ready` is called when it counts, and nothing may be told to others before. */
  constructor(
    port: Port,
    replayed: Replayed,
    ids: { readonly peer: PeerId; readonly origin: OriginId },
    events: LogEvents,
    ready: () => void,
    limits = LIMITS,
  ) {
    const { index, state, alarm, next } = replayed;
    this.#port = port;
    this.index = index;
    this.#unmergedFrames = index.frameCount;
    this.state = state;
    this.peer = ids.peer;
    state.origin = ids.origin;
    this.#events = events;
    this.#segmentBytes = limits.segmentBytes;
    this.#compactor = new Compactor(index, limits);
    this.#writer = new LogWriter(port, replayed, limits.waitingBytes, (error, isDoubtful) =>
      this.#fail(error, isDoubtful),
    );
    this.heed(alarm);
    this.#segments = replayed.segments.map(([segment]) => segment);
    this.#segment = next - 1;
    this.#roll();
    this.#writer.when('flushed', ready);
  }

  /** Whatever cannot be read there ends this life of the store. */
  heed(alarm: Alarm): void {
    alarm.heed = (error) => this.#fail(error, true);
  }

  get aside(): Replayed['aside'] {
    return this.#writer.aside;
  }

  /** Bytes in all segments that count. */
  get bytes(): number {
    let sum = 0;
    for (const length of this.#writer.segments.values()) sum += length;
    return sum;
  }

  get waitingBytes(): number {
    return this.#writer.waitingBytes;
  }

  /** Heap bytes that `renew` frees at most, by merging frames. */
  get reclaimableBytes(): number {
    return FRAME_BYTES * Math.min(this.#unmergedFrames, this.index.frameCount);
  }

  /** Takes a batch: reads see it when this returns. @throws what has made the log fail */
  commit(batch: Batch): void {
    if (this.#failure !== undefined) throw this.#failure;
    const { frames, note } = batch.frames ? { frames: batch.frames, note: {} } : toFrames(batch.puts);
    apply(this.index, this.#segment, frames, note, batch.areNew);
    for (const frame of frames) this.state.cover(frame);
    this.#unmergedFrames += frames.length;
    this.#write(frames, { ...note, ...this.state.take(batch) });
  }

  /** All that nobody else had of the segments that were set aside has been committed. */
  forgetAside(): void {
    this.#write([], { restored: true });
    // With it the old files go: else damage to this note would bring back what was deleted since.
    this.#roll();
  }

  #write(...[frames, note]: Parameters<LogWriter['change']>): void {
    const bytes = this.#append(frames, note);
    this.#compactor.wrote(bytes, this.#segments.length, this.bytes + this.waitingBytes);
    if (this.#compactor.isDue) this.#compactSoon();
  }

  #append(...[frames, note]: Parameters<LogWriter['change']>): number {
    const bytes = this.#writer.change(frames, note);
    this.#filled += bytes;
    if (this.#filled >= Math.max(this.#segmentBytes, SEGMENT_SHARE * this.index.standingBytes)) this.#roll();
    return bytes;
  }

  #roll(): void {
    this.#segments.push(++this.#segment);
    this.#filled = 0;
    const origin = this.state.origin as OriginId;
    this.#writer.begin(this.#segment, { format: FORMAT, peer: this.peer, origin, ...this.state.toNote() });
  }

  #compactSoon(): void {
    if (this.#isCompacting) return;
    this.#isCompacting = true;
    this.#port.soon(() => {
      this.#isCompacting = false;
      if (this.#failure !== undefined || this.#isClosing) return;
      try {
        if (this.#compact() && this.#compactor.isDue) this.#compactSoon();
      } catch (error) {
        this.#fail(error, false);
      }
    });
  }

  /** One piece of the oldest segment. @returns whether there was one: the last one is written to, and not compacted */
  #compact(): boolean {
    const oldest = this.#segments[0] as number;
    if (oldest === this.#segment) return false;
    const frames = this.#compactor.next(oldest);
    if (frames !== undefined) {
      const note = { beside: frames.length, copies: true } as const;
      apply(this.index, this.#segment, frames, note);
      this.#append(frames, note);
    } else {
      this.index.forget(oldest);
      this.#writer.retire(oldest);
      this.#segments.shift();
    }
    return true;
  }

  /** Copies all that stands into new segments, and lets go of the others. Every `yield` is a moment for others to have their turn. */
  *renew(): Generator<undefined, void> {
    const last = this.#segment;
    this.#unmergedFrames = 0;
    this.#roll();
    while ((this.#segments[0] as number) <= last && this.#compact()) yield;
    this.#roll();
  }

  /** Calls back when all that was committed so far has been written, or is on the disk; never after a failure. */
  when(state: 'written' | 'flushed', done: () => void): void {
    this.#writer.when(state, done);
  }

  #fail(error: unknown, isDoubtful: boolean): Error {
    if (this.#failure !== undefined) return this.#failure;
    this.#writer.end();
    this.#failure = this.#events.failed(error, isDoubtful);
    return this.#failure;
  }

  /**
   * Fails when somebody has taken the files away: what is written would go with them.
   * @returns whether there is anything left to look after
   */
  async checkPlace(): Promise<boolean> {
    const writer = this.#writer;
    const { current, hasEnded } = writer;
    if (hasEnded) return false;
    const isInPlace = (await this.#port.isInPlace?.(logName(current))) ?? true;
    if (writer.hasEnded) return false;
    // Of one that is no longer the newest it need not mean anything.
    if (isInPlace || current !== writer.current) return true;
    this.#fail(new FileIsGone(logName(current)), false);
    return false;
  }

  /** Nothing more is committed. Notes behind the last flush that the log is as it should be, so that its origin goes on. */
  close(done: Done): void {
    this.#isClosing = true;
    this.#writer.when('flushed', () => {
      this.#writer.end();
      this.#markClosed(done);
    });
  }

  #markClosed(done: Done): void {
    const name = closedName(this.#segment);
    const then =
      (next: () => void): Done =>
      (error) =>
        error === undefined || error === null ? next() : done(error);
    try {
      const note = Buffer.from(JSON.stringify(this.#port.trace(logName(this.#segment))));
      this.#port.create(name);
      const flushNames = then(() => this.#port.flushNames(done));
      const flush = then(() => this.#port.flush(name, flushNames));
      this.#port.append(name, [note], flush);
    } catch (error) {
      done(error);
    }
  }
}

/**
 * An ordered stream of lines from one server to all others, on top of a topic.
 *
 * A topic can reorder messages when its broadcast tree changes, drops them when a link is congested, and
 * limits their size. The sender therefore cuts its lines into numbered frames and keeps the recent ones. A
 * receiver delivers frames in order, and asks for those that it lacks (a negative acknowledgement), so a slow
 * receiver never delays the sender. The owner must call `tick` on both sides every `TICK_MS`.
 */
import { ExpiringMap } from './expiring-map.js';

export const TICK_MS = 250;
/** The limit on the length of a line, in characters. */
export const MAX_LINE_LENGTH = 16 * 2 ** 20;
const MAX_FRAME_LENGTH = 16 * 2 ** 10;
/** How long a sender keeps a frame, and how long a receiver waits for one. */
const RETENTION_MS = 10_000;
/** The limit on the frames sent for one request. Their size is well below the window of a peer link. */
const MAX_RESENT_FRAMES = 64;
/** The limit on the frames that a receiver holds behind a gap. It asks for the others again. */
const MAX_HELD_FRAMES = 512;
const MAX_NEW_RECEIVERS = 32;
/** After this many idle ticks the sender sends a probe, so that receivers notice a loss of the last frames. */
const PROBE_TICKS = [2, 6, 20];

export interface StreamFrame {
  readonly seq: number;
  /** The number of the oldest frame that the sender can still resend. */
  readonly oldest: number;
  /** Absent in a probe, whose `seq` is the number of the next frame. */
  readonly text?: string;
  /** Whether the text starts in the middle of a line. */
  readonly isContinued?: boolean;
  /** The number of the first frame that each new receiver must get, even if it first sees a later one. */
  readonly starts?: Readonly<Record<string, number>> | undefined;
}

export class StreamSender {
  readonly #publish: (frame: StreamFrame) => void;
  readonly #sent = new ExpiringMap<number, Omit<StreamFrame, 'oldest'>>(RETENTION_MS);
  /** Every receiver gets a resent frame, so further copies would only congest the links. */
  readonly #resentInTick = new Set<number>();
  #starts: StreamFrame['starts'];
  #startsUntil = 0;
  #pending = '';
  #next = 0;
  #idleTicks = 0;

  constructor(publish: (frame: StreamFrame) => void) {
    this.#publish = publish;
  }

  /** Lines of one event loop iteration share a frame. No line waits for a timer. */
  write(line: string): void {
    if (this.#pending === '') setImmediate(this.flush);
    this.#pending += `${line}\n`;
    if (this.#pending.length >= MAX_FRAME_LENGTH) this.flush();
  }

  readonly flush = (): void => {
    const pending = this.#pending;
    this.#pending = '';
    for (let at = 0; at < pending.length; at += MAX_FRAME_LENGTH) {
      const text = pending.slice(at, at + MAX_FRAME_LENGTH);
      const isContinued = at > 0 && pending[at - 1] !== '\n';
      const frame = { seq: this.#next, text, isContinued };
      this.#next++;
      this.#sent.set(frame.seq, frame, text.length);
      this.#send(frame);
      this.#idleTicks = 0;
    }
  };

  /** Resends the first frames of the range that the sender still has. `end` is exclusive. */
  resend(start: number, end: number): void {
    const oldest = this.#next - this.#sent.count;
    const first = Math.max(start, oldest);
    const limit = Math.min(end, first + MAX_RESENT_FRAMES);
    for (let seq = first; seq < limit; seq++) {
      const frame = this.#sent.get(seq);
      if (!frame || this.#resentInTick.has(seq)) continue;
      this.#resentInTick.add(seq);
      this.#send(frame);
    }
    // The probe informs the receiver that the earlier frames have expired.
    if (first > start) this.probe();
  }

  addReceiver(id: string): void {
    const starts = Object.entries(this.#starts ?? {});
    starts.push([id, this.#next]);
    this.#starts = Object.fromEntries(starts.slice(-MAX_NEW_RECEIVERS));
    this.#startsUntil = performance.now() + RETENTION_MS;
    this.#idleTicks = 0;
    this.probe();
  }

  probe(): void {
    this.#send({ seq: this.#next });
  }

  tick(): void {
    this.#sent.sweep();
    this.#resentInTick.clear();
    if (performance.now() > this.#startsUntil) this.#starts = undefined;
    this.#idleTicks++;
    if (PROBE_TICKS.includes(this.#idleTicks)) this.probe();
  }

  #send(frame: Omit<StreamFrame, 'oldest'>): void {
    this.#publish({ oldest: this.#next - this.#sent.count, starts: this.#starts, ...frame });
  }
}

export interface ReceiverListener {
  onLine(line: string): void;
  /** Must ask the sender to resend a range of frames. */
  onGap(start: number, end: number): void;
  /** Frames are lost for good. The receiver continues with the next complete line. */
  onLoss(): void;
}

export class StreamReceiver {
  readonly #listener: ReceiverListener;
  readonly #held = new Map<number, StreamFrame>();
  #next: number;
  /** The number after the last frame that is known to exist. */
  #end = 0;
  #requestedEnd = 0;
  #stalledTicks = 0;
  /** The text of the current line that earlier frames have carried. */
  #partialLine = '';
  /** Whether the current line is discarded, because its start was missed or it is too long. */
  #isSkippingLine = true;

  /** @param start the number of the first frame to deliver */
  constructor(start: number, listener: ReceiverListener) {
    this.#next = start;
    this.#listener = listener;
  }

  receive(frame: StreamFrame): void {
    const isProbe = frame.text === undefined;
    const senderNext = isProbe ? frame.seq : frame.seq + 1;
    this.#end = Math.max(this.#end, senderNext);
    if (!isProbe) this.#hold(frame);
    this.#advance(frame.oldest);
    const hasGap = this.#next < this.#end;
    const isGapRequested = this.#next < this.#requestedEnd;
    if (hasGap && !isGapRequested) this.#request();
  }

  #hold(frame: StreamFrame): void {
    const isDuplicate = frame.seq < this.#next;
    if (isDuplicate) return;
    // A frame that is delivered at once needs no room.
    const mustWait = frame.seq > Math.max(this.#next, frame.oldest);
    if (mustWait && this.#held.size >= MAX_HELD_FRAMES) return;
    this.#held.set(frame.seq, frame);
  }

  /** Returns whether the receiver was waiting for a frame. */
  tick(): boolean {
    if (this.#next >= this.#end) return false;
    this.#stalledTicks++;
    const haveFramesExpired = this.#stalledTicks * TICK_MS > RETENTION_MS;
    if (haveFramesExpired) this.#advance(this.#end);
    else if (this.#stalledTicks > 1) this.#request();
    return true;
  }

  #request(): void {
    // The gap ends at the first frame that has already arrived.
    this.#requestedEnd = Math.min(this.#end, this.#next + MAX_RESENT_FRAMES, ...this.#held.keys());
    this.#listener.onGap(this.#next, this.#requestedEnd);
  }

  /** Delivers the frames that are next in order. It skips the missing frames before `oldest`. */
  #advance(oldest: number): void {
    for (;;) {
      const frame = this.#held.get(this.#next);
      if (!frame && this.#next >= oldest) return;
      this.#stalledTicks = 0;
      if (frame) {
        this.#held.delete(this.#next);
        this.#next++;
        this.#deliver(frame);
      } else {
        this.#next = Math.min(oldest, ...this.#held.keys());
        this.#skipLine();
        this.#listener.onLoss();
      }
    }
  }

  #deliver({ text = '', isContinued }: StreamFrame): void {
    if (isContinued !== true) this.#beginLine();
    // Each part before a line break completes a line. The last part continues in the next frame.
    const lineEndings = text.split('\n');
    const unfinished = lineEndings.pop() ?? '';
    for (const ending of lineEndings) {
      if (!this.#isSkippingLine) this.#listener.onLine(this.#partialLine + ending);
      this.#beginLine();
    }
    if (this.#partialLine.length > MAX_LINE_LENGTH) this.#skipLine();
    if (!this.#isSkippingLine) this.#partialLine += unfinished;
  }

  #beginLine(): void {
    this.#partialLine = '';
    this.#isSkippingLine = false;
  }

  #skipLine(): void {
    this.#partialLine = '';
    this.#isSkippingLine = true;
  }
}

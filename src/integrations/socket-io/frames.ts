/**
 * Packs the lines of one server into the messages of a topic. Short lines share a frame, and a long line spans
 * several. Frames are numbered, so that a reader never joins the parts of two different lines.
 */

/** The limit on the length of a line, in characters. */
export const MAX_LINE_LENGTH = 16 * 2 ** 20;
const MAX_FRAME_LENGTH = 16 * 2 ** 10;

export interface Frame {
  readonly seq: number;
  readonly text: string;
  /** Whether the text starts in the middle of a line. */
  readonly isContinued: boolean;
}

export class FrameWriter {
  readonly #publish: (frame: Frame) => void;
  #pending = '';
  #next = 0;

  constructor(publish: (frame: Frame) => void) {
    this.#publish = publish;
  }

  /** The `seq` of the next frame. */
  get nextSeq(): number {
    return this.#next;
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
      this.#publish({ seq: this.#next, text, isContinued });
      this.#next++;
    }
  };
}

interface LineListener {
  onLine(line: string): void;
  /** A frame is missing, for example because its `publish` failed. The next complete line follows. */
  onLoss(): void;
}

export class FrameReader {
  readonly #listener: LineListener;
  #next: number | undefined;
  /** The start of the current line. `undefined` if that start was missed, or the line is too long. */
  #partialLine: string | undefined;

  constructor(listener: LineListener) {
    this.#listener = listener;
  }

  read({ seq, text, isContinued }: Frame): void {
    const expected = this.#next ?? seq;
    // After a failover of the writer, a frame can arrive late through its former peer.
    if (seq < expected) return;
    this.#next = seq + 1;
    if (seq > expected) {
      this.#partialLine = undefined;
      this.#listener.onLoss();
    }
    if (!isContinued) this.#partialLine = '';
    // Each part before a line break completes a line. The last part continues in the next frame.
    const lineEndings = text.split('\n');
    const unfinished = lineEndings.pop() ?? '';
    for (const ending of lineEndings) {
      if (this.#partialLine !== undefined) this.#listener.onLine(this.#partialLine + ending);
      this.#partialLine = '';
    }
    if (this.#partialLine === undefined) return;
    const isTooLong = this.#partialLine.length > MAX_LINE_LENGTH;
    this.#partialLine = isTooLong ? undefined : this.#partialLine + unfinished;
  }
}

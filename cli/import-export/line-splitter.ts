import { Buffer, isUtf8 } from 'node:buffer';
import { NOT_UTF_8 } from './encodings.ts';

/**
 * An input line, numbered from 1. If it cannot be read, `text` is undefined and `problem` gives the reason.
 */
export interface InputLine {
  readonly number: number;
  readonly text: string | undefined;
  readonly problem?: string;
}

/** The maximum line size. It is large enough for the escaped form of any value that a peer accepts. */
export const MAX_LINE_BYTES = 64 * 2 ** 20;
const NEWLINE = 0x0a;
const BYTE_ORDER_MARK = '\uFEFF';

/**
 * Splits a byte stream into lines, using bounded memory. Only a line feed ends a line, because JSON strings
 * may contain other Unicode line separators. A trailing carriage return is removed. Empty lines get a line
 * number but are not returned.
 */
export class LineSplitter {
  readonly #maxBytes: number;
  #partial: Uint8Array[] = [];
  #partialBytes = 0;
  #number = 0;

  constructor(maxBytes = MAX_LINE_BYTES) {
    this.#maxBytes = maxBytes;
  }

  /** Adds a chunk of input and returns the lines that it completes. */
  push(chunk: Uint8Array): InputLine[] {
    const first = chunk.indexOf(NEWLINE);
    if (first < 0) {
      this.#keep(chunk);
      return [];
    }
    // The chunk has three parts: the end of the buffered line, whole lines, and the start of the next line.
    this.#keep(chunk.subarray(0, first));
    const lines = this.end();
    const last = chunk.lastIndexOf(NEWLINE);
    if (last > first) this.#decode(chunk.subarray(first + 1, last), lines);
    this.#keep(chunk.subarray(last + 1));
    return lines;
  }

  /** Ends the buffered line and returns it. Call it after the last chunk, which may lack a line feed. */
  end(): InputLine[] {
    const lines: InputLine[] = [];
    if (this.#partialBytes > this.#maxBytes) {
      const problem = `longer than ${this.#maxBytes} bytes`;
      this.#addUnreadable(problem, lines);
    } else {
      this.#decode(Buffer.concat(this.#partial), lines);
    }
    this.#partial = [];
    this.#partialBytes = 0;
    return lines;
  }

  /**
   * Buffers part of a line. Once a line exceeds the maximum line size, its bytes are discarded and only its
   * length is tracked.
   */
  #keep(part: Uint8Array): void {
    this.#partialBytes += part.length;
    if (this.#partialBytes > this.#maxBytes) this.#partial = [];
    else if (part.length > 0) this.#partial.push(part);
  }

  /** Decodes several lines at once, and falls back to one at a time if the bytes are not valid UTF-8. */
  #decode(bytes: Uint8Array, into: InputLine[]): void {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    if (isUtf8(buffer)) {
      for (const text of buffer.toString('utf8').split('\n')) this.#add(text, into);
      return;
    }
    let from = 0;
    while (from <= buffer.length) {
      const found = buffer.indexOf(NEWLINE, from);
      const to = found < 0 ? buffer.length : found;
      const line = buffer.subarray(from, to);
      if (isUtf8(line)) this.#add(line.toString('utf8'), into);
      else this.#addUnreadable(NOT_UTF_8, into);
      from = to + 1;
    }
  }

  #add(raw: string, into: InputLine[]): void {
    this.#number++;
    let text = raw;
    if (this.#number === 1 && text.startsWith(BYTE_ORDER_MARK)) text = text.slice(1);
    if (text.endsWith('\r')) text = text.slice(0, -1);
    const isBlank = /^\s*$/.test(text);
    if (!isBlank) into.push({ number: this.#number, text });
  }

  #addUnreadable(problem: string, into: InputLine[]): void {
    this.#number++;
    into.push({ number: this.#number, text: undefined, problem });
  }
}

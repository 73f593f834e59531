import { BYTE_ORDER_MARK, describeLongLine, MAX_LINE_LENGTH } from './text.ts';

/**
 * An input line, numbered from 1. If it cannot be read, `text` is undefined and `problem` gives the reason.
 */
export interface InputLine {
  readonly number: number;
  readonly text: string | undefined;
  readonly problem?: string;
}

/**
 * Splits text into lines, using bounded memory. Only a line feed ends a line, because JSON strings
 * may contain other Unicode line separators. A trailing carriage return is removed. Empty lines get a line
 * number but are not returned.
 */
export class LineSplitter {
  readonly #maxLength: number;
  #partial = '';
  #partialLength = 0;
  #number = 0;

  constructor(maxLength = MAX_LINE_LENGTH) {
    this.#maxLength = maxLength;
  }

  /** Adds a chunk of input and returns the lines that it completes. */
  push(chunk: string): InputLine[] {
    const lines: InputLine[] = [];
    const parts = chunk.split('\n');
    const unfinished = parts.pop() ?? '';
    for (const part of parts) {
      this.#keep(part);
      const line = this.#takeLine();
      if (line) lines.push(line);
    }
    this.#keep(unfinished);
    return lines;
  }

  /** Call it after the last chunk, which may lack a line feed. */
  end(): InputLine[] {
    return this.push('\n');
  }

  /** Discards the text of a line that is too long, and only counts it. */
  #keep(part: string): void {
    this.#partialLength += part.length;
    this.#partial = this.#partialLength > this.#maxLength ? '' : this.#partial + part;
  }

  #takeLine(): InputLine | undefined {
    const isTooLong = this.#partialLength > this.#maxLength;
    let text = this.#partial;
    this.#partial = '';
    this.#partialLength = 0;
    this.#number++;
    const number = this.#number;
    if (isTooLong) return { number, text: undefined, problem: describeLongLine(this.#maxLength) };
    // Each of several joined files may start with a mark.
    if (text.startsWith(BYTE_ORDER_MARK)) text = text.slice(1);
    if (text.endsWith('\r')) text = text.slice(0, -1);
    return /\S/.test(text) ? { number, text } : undefined;
  }
}

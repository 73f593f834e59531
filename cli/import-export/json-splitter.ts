import { Buffer, isUtf8 } from 'node:buffer';
import { NOT_UTF_8 } from './encodings.ts';
import { type InputLine, MAX_LINE_BYTES } from './line-splitter.ts';

const toByte = (character: string): number => character.charCodeAt(0);
const QUOTE = toByte('"');
const BACKSLASH = toByte('\\');
const COMMA = toByte(',');
const NEWLINE = toByte('\n');
const OPENING = { '[': toByte('['), '{': toByte('{') };
const CLOSING = { '[': toByte(']'), '{': toByte('}') };
const WHITE_SPACE = Buffer.from(' \t\r\n');
const BYTE_ORDER_MARK = Buffer.from('\uFEFF');

/**
 * Splits a byte stream with one JSON array or object into the texts of its items, using bounded memory. Each
 * item has the number of its first line. The splitter checks only the outermost level, so the caller must
 * parse each item. Streaming JSON parsers would round the numbers.
 *
 * In place of an array, it accepts a sequence of objects, which `mongoexport` and `jq` write.
 *
 * Both methods throw a `SyntaxError` that names the line.
 */
export class JsonSplitter {
  readonly #bracket: '[' | '{';
  #place: 'before' | 'inside' | 'after' | 'sequence' = 'before';
  #line = 1;
  /** The nesting inside the current item. */
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** The first line of the current item, or `undefined` between items. */
  #itemLine: number | undefined;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  #hasItems = false;

  constructor(bracket: '[' | '{') {
    this.#bracket = bracket;
  }

  /** Adds a chunk of input and returns the items that it completes. */
  push(chunk: Uint8Array): InputLine[] {
    const items: InputLine[] = [];
    let start = 0;
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i] as number;
      if (byte === NEWLINE) this.#line++;
      if (this.#itemLine === undefined) {
        if (!this.#startsItem(byte)) continue;
        this.#itemLine = this.#line;
        start = i;
      }
      const endsItem = this.#endsItem(byte);
      if (this.#place === 'sequence' && this.#depth === 0) {
        this.#keep(chunk.subarray(start, i + 1));
        items.push(this.#takeItem(this.#itemLine));
        continue;
      }
      if (!endsItem) continue;
      this.#keep(chunk.subarray(start, i));
      items.push(this.#takeItem(this.#itemLine));
      if (byte !== COMMA) this.#close(byte);
    }
    if (this.#itemLine !== undefined) this.#keep(chunk.subarray(start));
    return items;
  }

  /** Call it after the last chunk. */
  end(): InputLine[] {
    const isComplete = this.#place === 'sequence' ? this.#depth === 0 : this.#place === 'after';
    if (!isComplete) throw new SyntaxError(`it is cut off in line ${this.#line}`);
    return [];
  }

  /** Handles a byte outside any item. */
  #startsItem(byte: number): boolean {
    if (WHITE_SPACE.includes(byte)) return false;
    if (this.#place === 'after') throw new SyntaxError(`line ${this.#line} has text after the end`);
    const opensObject = byte === OPENING['{'];
    if (this.#place === 'before' && this.#bracket === '[' && opensObject) this.#place = 'sequence';
    if (this.#place === 'sequence') {
      if (!opensObject) throw new SyntaxError(`line ${this.#line} has text outside a record`);
      return true;
    }
    if (this.#place === 'before') {
      if (byte === OPENING[this.#bracket]) {
        this.#place = 'inside';
      } else if (!BYTE_ORDER_MARK.includes(byte)) {
        throw new SyntaxError(`it does not start with ${this.#bracket}`);
      }
      return false;
    }
    const isEmpty = !this.#hasItems && byte === CLOSING[this.#bracket];
    if (isEmpty) this.#place = 'after';
    return !isEmpty;
  }

  /** Returns whether the byte is the comma or the bracket that follows the current item. */
  #endsItem(byte: number): boolean {
    if (this.#isInString) {
      if (byte === QUOTE && !this.#isEscaped) this.#isInString = false;
      this.#isEscaped = byte === BACKSLASH && !this.#isEscaped;
      return false;
    }
    const isClosing = byte === CLOSING['['] || byte === CLOSING['{'];
    if (this.#depth === 0 && (isClosing || byte === COMMA)) return true;
    if (isClosing) this.#depth--;
    else if (byte === OPENING['['] || byte === OPENING['{']) this.#depth++;
    else if (byte === QUOTE) this.#isInString = true;
    return false;
  }

  #close(byte: number): void {
    if (byte !== CLOSING[this.#bracket]) throw new SyntaxError(`line ${this.#line} has a wrong bracket`);
    this.#place = 'after';
  }

  /** Discards the bytes of an item that is too long, and only counts them. */
  #keep(part: Uint8Array): void {
    this.#bytes += part.length;
    if (this.#bytes > MAX_LINE_BYTES) this.#parts = [];
    else this.#parts.push(part);
  }

  #takeItem(number: number): InputLine {
    const bytes = Buffer.concat(this.#parts);
    const isTooLong = this.#bytes > MAX_LINE_BYTES;
    this.#parts = [];
    this.#bytes = 0;
    this.#itemLine = undefined;
    this.#hasItems = true;
    if (isTooLong) return { number, text: undefined, problem: `longer than ${MAX_LINE_BYTES} bytes` };
    if (!isUtf8(bytes)) return { number, text: undefined, problem: NOT_UTF_8 };
    return { number, text: bytes.toString() };
  }
}

import type { InputLine } from './line-splitter.ts';
import { BYTE_ORDER_MARK, describeLongLine, MAX_LINE_LENGTH } from './text.ts';

const toCode = (character: string): number => character.charCodeAt(0);
const QUOTE = toCode('"');
const BACKSLASH = toCode('\\');
const COMMA = toCode(',');
const NEWLINE = toCode('\n');
const OPENING = { '[': toCode('['), '{': toCode('{') };
const CLOSING = { '[': toCode(']'), '{': toCode('}') };
const WHITE_SPACE = [' ', '\t', '\r', '\n', BYTE_ORDER_MARK].map(toCode);

/**
 * Splits text with one JSON array or object into the texts of its items, using bounded memory. Each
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
  #text = '';
  #length = 0;
  #hasItems = false;

  constructor(bracket: '[' | '{') {
    this.#bracket = bracket;
  }

  /** Adds a chunk of input and returns the items that it completes. */
  push(chunk: string): InputLine[] {
    const items: InputLine[] = [];
    let start = 0;
    for (let i = 0; i < chunk.length; i++) {
      const code = chunk.charCodeAt(i);
      if (code === NEWLINE) this.#line++;
      if (this.#itemLine === undefined) {
        if (!this.#startsItem(code)) continue;
        this.#itemLine = this.#line;
        start = i;
      }
      const endsItem = this.#endsItem(code);
      if (this.#place === 'sequence' && this.#depth === 0) {
        this.#keep(chunk.slice(start, i + 1));
        items.push(this.#takeItem(this.#itemLine));
        continue;
      }
      if (!endsItem) continue;
      this.#keep(chunk.slice(start, i));
      items.push(this.#takeItem(this.#itemLine));
      if (code !== COMMA) this.#close(code);
    }
    if (this.#itemLine !== undefined) this.#keep(chunk.slice(start));
    return items;
  }

  /** Call it after the last chunk. */
  end(): InputLine[] {
    const isComplete = this.#place === 'sequence' ? this.#depth === 0 : this.#place === 'after';
    if (!isComplete) throw new SyntaxError(`it is cut off in line ${this.#line}`);
    return [];
  }

  /** Handles a character outside any item. */
  #startsItem(code: number): boolean {
    if (WHITE_SPACE.includes(code)) return false;
    if (this.#place === 'after') throw new SyntaxError(`line ${this.#line} has text after the end`);
    const opensObject = code === OPENING['{'];
    if (this.#place === 'before' && this.#bracket === '[' && opensObject) this.#place = 'sequence';
    if (this.#place === 'sequence') {
      if (!opensObject) throw new SyntaxError(`line ${this.#line} has text outside a record`);
      return true;
    }
    if (this.#place === 'before') {
      if (code !== OPENING[this.#bracket]) throw new SyntaxError(`it does not start with ${this.#bracket}`);
      this.#place = 'inside';
      return false;
    }
    const isEmpty = !this.#hasItems && code === CLOSING[this.#bracket];
    if (isEmpty) this.#place = 'after';
    return !isEmpty;
  }

  /** Returns whether the character is the comma or the bracket that follows the current item. */
  #endsItem(code: number): boolean {
    if (this.#isInString) {
      if (code === QUOTE && !this.#isEscaped) this.#isInString = false;
      this.#isEscaped = code === BACKSLASH && !this.#isEscaped;
      return false;
    }
    const isClosing = code === CLOSING['['] || code === CLOSING['{'];
    if (this.#depth === 0 && (isClosing || code === COMMA)) return true;
    if (isClosing) this.#depth--;
    else if (code === OPENING['['] || code === OPENING['{']) this.#depth++;
    else if (code === QUOTE) this.#isInString = true;
    return false;
  }

  #close(code: number): void {
    if (code !== CLOSING[this.#bracket]) throw new SyntaxError(`line ${this.#line} has a wrong bracket`);
    this.#place = 'after';
  }

  /** Discards the text of an item that is too long, and only counts it. */
  #keep(part: string): void {
    this.#length += part.length;
    this.#text = this.#length > MAX_LINE_LENGTH ? '' : this.#text + part;
  }

  #takeItem(number: number): InputLine {
    const text = this.#text;
    const isTooLong = this.#length > MAX_LINE_LENGTH;
    this.#text = '';
    this.#length = 0;
    this.#itemLine = undefined;
    this.#hasItems = true;
    return isTooLong ? { number, text: undefined, problem: describeLongLine() } : { number, text };
  }
}

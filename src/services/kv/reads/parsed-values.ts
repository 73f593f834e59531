import { MAX_COPIED_LENGTH } from '../../../contract/copy-parsed.ts';

/** A value that an embedded peer has read more than once. */
export interface ParsedValue {
  readonly text: string;
  /** Milliseconds since 1970, or `Infinity`. */
  readonly expiresAt: number;
  /** The result of `JSON.parse`. Callers receive only copies of it. */
  readonly value: unknown;
}

/**
 * A full table starts over once it has refused this many values for each one that it holds. Evicting on every
 * miss would cost more than parsing, if the application reads more values than fit.
 */
const REFUSALS_PER_VALUE = 16;

/** Sizes in V8 on a 64-bit system. An entry is a `ParsedValue` with its share of the `Map`. */
const ENTRY_BYTES = 96;
const STRING_BYTES = 24;
const CONTAINER_BYTES = 56;
const SLOT_BYTES = 8;
const NUMBER_BYTES = 16;
/** The hidden class and the descriptor that V8 creates for each property of a new shape. */
const SHAPE_PROPERTY_BYTES = 160;
const DICTIONARY_PROPERTIES = 128;
const TWO_BYTE_CHARACTER = /[\u0100-\uffff]/;

/**
 * Parsed values, by the position of their write. Copying such a value is about three times as fast as parsing
 * its text.
 */
export class ParsedValues {
  /** The estimated use of the heap. */
  bytes = 0;
  readonly #maxBytes: number;
  readonly #byPosition = new Map<number, ParsedValue>();
  /** The lists of property names that `bytes` already includes. */
  readonly #shapes = new Set<string>();
  #refusals = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get(position: number): ParsedValue | undefined {
    return this.#byPosition.get(position);
  }

  /** Returns whether the table has taken the value. The caller must then pass on only copies of it. */
  offer(position: number, parsed: ParsedValue): boolean {
    if (parsed.text.length > MAX_COPIED_LENGTH) return false;
    const isFull = this.#refusals > 0;
    const bytes = isFull ? Infinity : ENTRY_BYTES + measureString(parsed.text) + this.#measure(parsed.value);
    if (this.bytes + bytes > this.#maxBytes) {
      this.#countRefusal();
      return false;
    }
    this.#byPosition.set(position, parsed);
    this.bytes += bytes;
    return true;
  }

  #countRefusal(): void {
    this.#refusals++;
    if (this.#refusals <= REFUSALS_PER_VALUE * this.#byPosition.size) return;
    this.#byPosition.clear();
    this.#shapes.clear();
    this.bytes = 0;
    this.#refusals = 0;
  }

  #measure(value: unknown): number {
    if (typeof value === 'string') return measureString(value);
    if (typeof value !== 'object' || value === null) return NUMBER_BYTES;
    let bytes = CONTAINER_BYTES;
    if (!Array.isArray(value)) bytes += this.#measureShape(Object.keys(value));
    for (const item of Object.values(value)) bytes += SLOT_BYTES + this.#measure(item);
    return bytes;
  }

  #measureShape(names: readonly string[]): number {
    const shape = JSON.stringify(names);
    if (this.#shapes.has(shape)) return 0;
    // V8 stores numeric names, and many names, in a table of each object instead of a shared class.
    const isShared = names.length < DICTIONARY_PROPERTIES && !/^\d+$/.test(names[0] ?? '');
    if (isShared) this.#shapes.add(shape);
    return SHAPE_PROPERTY_BYTES * (names.length + 1) + 2 * measureString(shape);
  }
}

function measureString(text: string): number {
  const bytesPerCharacter = TWO_BYTE_CHARACTER.test(text) ? 2 : 1;
  return STRING_BYTES + bytesPerCharacter * text.length;
}

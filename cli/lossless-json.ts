/**
 * The result of scanning JSON text without losing information. `JSON.parse` rounds numbers and drops
 * duplicate members, so the scanner works on the text instead. The scanner does not recurse, so deep nesting
 * cannot overflow the stack.
 */
export interface ScannedJson {
  /** The same text without white space between its tokens. */
  readonly compact: string;
  /**
   * The first number that would change if JavaScript parsed and printed it, such as `1.10`, `1e5` or a number
   * with too many digits.
   */
  readonly inexact: string | undefined;
  /** The first name that occurs twice in one object. */
  readonly duplicate: string | undefined;
  /**
   * If the text is an object, its members in order, including duplicates. Each value is JSON text without
   * white space.
   */
  readonly members: readonly (readonly [name: string, value: string])[] | undefined;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** Sticky patterns. `SPACE` matches white space, and `LITERAL` matches a number or a keyword. */
const SPACE = /[ \t\n\r]+/y;
const LITERAL = /[^,:[\]{}\s"]+/y;

/** @throws SyntaxError when `text` is not JSON */
export function scanJson(text: string): ScannedJson {
  JSON.parse(text);
  return new Scanner(text).scan();
}

/** Scans text that is known to be valid JSON. */
class Scanner {
  readonly #text: string;
  /**
   * A stack with one entry per open object or array. The entry is the set of member names seen so far, or
   * `undefined` for an array.
   */
  readonly #open: (Set<string> | undefined)[] = [];
  readonly #members: (readonly [name: string, value: string])[] = [];
  #at = 0;
  #compact = '';
  /** The offset of the first character that is not yet in `#compact`. */
  #copied = 0;
  #nameNext = false;
  #lastName = '';
  #inexact: string | undefined;
  #duplicate: string | undefined;
  /** The current top-level member: its name, and the part of its value copied so far. */
  #member: { readonly name: string; value: string } | undefined;

  constructor(text: string) {
    this.#text = text;
  }

  scan(): ScannedJson {
    while (this.#at < this.#text.length) this.#token(this.#text.charAt(this.#at));
    this.#copy();
    const isObject = this.#compact.startsWith('{');
    return {
      compact: this.#compact,
      inexact: this.#inexact,
      duplicate: this.#duplicate,
      members: isObject ? this.#members : undefined,
    };
  }

  #token(first: string): void {
    if (first === '{' || first === '[') {
      this.#open.push(first === '{' ? new Set() : undefined);
      this.#nameNext = first === '{';
      this.#at++;
    } else if (first === '}' || first === ']') {
      this.#endMember();
      this.#open.pop();
      this.#nameNext = false;
      this.#at++;
    } else if (first === ',') {
      this.#endMember();
      this.#nameNext = this.#open.at(-1) !== undefined;
      this.#at++;
    } else if (first === ':') {
      this.#at++;
      if (this.#member === undefined && this.#open.length === 1) this.#beginMember();
    } else if (first === '"') {
      this.#string();
    } else if (/\s/.test(first)) {
      this.#space();
    } else {
      this.#literal();
    }
  }

  #copy(): void {
    const part = this.#text.slice(this.#copied, this.#at);
    this.#compact += part;
    if (this.#member !== undefined) this.#member.value += part;
    this.#copied = this.#at;
  }

  #space(): void {
    this.#copy();
    this.#at = findMatchEnd(SPACE, this.#text, this.#at);
    this.#copied = this.#at;
  }

  #literal(): void {
    const from = this.#at;
    this.#at = findMatchEnd(LITERAL, this.#text, from);
    const literal = this.#text.slice(from, this.#at);
    if (/^[-\d]/.test(literal) && String(Number(literal)) !== literal) this.#inexact ??= literal;
  }

  #string(): void {
    const from = this.#at;
    this.#at = findStringEnd(this.#text, from);
    if (!this.#nameNext) return;
    this.#nameNext = false;
    const name = JSON.parse(this.#text.slice(from, this.#at)) as string;
    const names = this.#open.at(-1);
    if (names?.has(name)) this.#duplicate ??= name;
    names?.add(name);
    if (this.#open.length === 1) this.#lastName = name;
  }

  #beginMember(): void {
    this.#copy();
    this.#member = { name: this.#lastName, value: '' };
  }

  #endMember(): void {
    if (this.#member === undefined || this.#open.length !== 1) return;
    this.#copy();
    this.#members.push([this.#member.name, this.#member.value]);
    this.#member = undefined;
  }
}

function findMatchEnd(pattern: RegExp, text: string, from: number): number {
  pattern.lastIndex = from;
  pattern.test(text);
  return pattern.lastIndex;
}

function findStringEnd(text: string, from: number): number {
  for (let at = from + 1; ; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) return at + 1;
    if (code === BACKSLASH) at++;
  }
}

/** Returns the JSON text of each element. `compact` must be a valid JSON array without white space. */
export function splitJsonArray(compact: string): string[] {
  const elements: string[] = [];
  for (let at = 0, from = 1, depth = 0; at < compact.length; at++) {
    const character = compact.charAt(at);
    if (character === '"') at = findStringEnd(compact, at) - 1;
    else if ('[{'.includes(character)) depth++;
    else if (']}'.includes(character)) depth--;
    if (depth === 0 ? at > from : depth === 1 && character === ',') {
      elements.push(compact.slice(from, at));
      from = at + 1;
    }
  }
  return elements;
}

/**
 * Returns `text` with the white space between JSON tokens removed. Returns `undefined` if `JSON.parse` cannot
 * read the text losslessly.
 */
export function compactIfLossless(text: string): string | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  // Fast path for most input. If parsing and stringifying reproduces the text, nothing is lost.
  if (roundTrip(value) === text) return text;
  const { compact, inexact, duplicate } = scanJson(text);
  return inexact === undefined && duplicate === undefined ? compact : undefined;
}

/** Like `JSON.stringify`, but returns `undefined` if deep nesting overflows the stack. */
export function roundTrip(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    return undefined;
  }
}

import { StringDecoder } from 'node:string_decoder';
import Papa from 'papaparse';
import type { ValueLimits } from '../../src/contract/key-value-validation.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { type KeyField, shorten } from './key-field.js';
import { type ParsedRecord, validateRecord } from './record-format.js';

const DELIMITERS = [',', ';', '\t', '|'];
/** Limits the work for an unclosed quote, because each chunk parses the unfinished row again. */
const MAX_ROW_LENGTH = 16 * 2 ** 20;
const BYTE_ORDER_MARK = '\uFEFF';
const REPLACEMENT_CHARACTER = '\uFFFD';

interface Header {
  readonly delimiter: string;
  readonly newline: '\n' | '\r';
  /** For each column, the JSON text that precedes its value in a record. */
  readonly jsonPrefixes: readonly string[];
  readonly keyIndex: number;
}

interface Row {
  readonly fields: string[];
  /** The text of the row, with its line break. */
  readonly text: string;
  /** The problems with its quotes. */
  readonly errors: readonly Papa.ParseError[];
}

/**
 * Turns CSV (RFC 4180) into records, using bounded memory. The first row names the columns. The delimiter is the
 * first one that yields the key column. Each further row becomes an object of strings, because a guessed type
 * would turn the postcode 01234 into 1234.
 *
 * Both methods throw `ARGUMENT_INVALID` for an unusable header.
 */
export class CsvReader {
  readonly #keyField: KeyField;
  readonly #limits: ValueLimits;
  readonly #warn: (text: string) => void;
  readonly #decoder = new StringDecoder();
  readonly #validator = new TextDecoder('utf-8', { fatal: true });
  #hasInvalidBytes = false;
  /** An unclosed quote makes the rest of the input unreadable. */
  #hasUnclosedQuote = false;
  #header: Header | undefined;
  /** The text of the unfinished row. */
  #rest = '';
  /** The line on which the next row starts. */
  #line = 1;

  constructor(keyField: KeyField, limits: ValueLimits, warn: (text: string) => void) {
    this.#keyField = keyField;
    this.#limits = limits;
    this.#warn = warn;
  }

  /** Adds a chunk of input and returns the records that it completes. */
  push(chunk: Uint8Array): ParsedRecord[] {
    if (this.#hasUnclosedQuote) return [];
    if (this.#rest.length > MAX_ROW_LENGTH) {
      this.#hasUnclosedQuote = true;
      return [{ number: this.#line, problem: 'a quote is not closed, so the rest of the file was skipped' }];
    }
    this.#validate(chunk);
    this.#rest += this.#decoder.write(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length));
    return this.#readRows(false);
  }

  /** Call it after the last chunk. */
  end(): ParsedRecord[] {
    if (this.#hasUnclosedQuote) return [];
    this.#validate(undefined);
    this.#rest += this.#decoder.end();
    const lacksLineBreak = /[^\r\n]$/.test(this.#rest);
    // Complete a CR LF that is cut in half.
    if (this.#header?.newline === '\n' && this.#rest.endsWith('\r')) this.#rest += '\n';
    const records = this.#readRows(true);
    if (lacksLineBreak) {
      this.#warn(
        `line ${this.#line}: the file ends without a line break, so it may be cut off. If it is complete, add a line break`,
      );
    }
    return records;
  }

  #validate(chunk: Uint8Array | undefined): void {
    if (this.#hasInvalidBytes) return;
    try {
      this.#validator.decode(chunk, { stream: chunk !== undefined });
    } catch {
      this.#hasInvalidBytes = true;
    }
  }

  #readRows(isLast: boolean): ParsedRecord[] {
    if (!this.#header) {
      // A CR at the end may be the first half of a CR LF.
      const hasFirstLine = isLast || /\n|\r./s.test(this.#rest);
      if (!hasFirstLine) return [];
      if (this.#rest.startsWith(BYTE_ORDER_MARK)) this.#rest = this.#rest.slice(1);
      this.#header = parseHeader(this.#rest, this.#keyField.name);
    }
    const header = this.#header;
    const rows = splitRows(this.#rest, header);
    this.#rest = isLast ? '' : (rows.pop()?.text ?? '');
    const records: ParsedRecord[] = [];
    for (const row of rows) {
      const number = this.#line;
      this.#line += countOccurrences(row.text, header.newline);
      const isHeader = number === 1;
      const isBlank = row.fields.length === 1 && row.text.trim() === '';
      if (!isHeader && !isBlank) records.push(this.#toRecord(number, row, header));
    }
    return records;
  }

  #toRecord(number: number, row: Row, { jsonPrefixes, keyIndex, newline }: Header): ParsedRecord {
    const { fields } = row;
    const { name, prefix } = this.#keyField;
    const id = fields[keyIndex];
    const key = id ? prefix + id : undefined;
    const problem = this.#findProblem(row, jsonPrefixes.length);
    if (problem !== undefined) {
      const lastLine = row.text.endsWith(newline) ? this.#line - 1 : this.#line;
      const extent = lastLine > number ? `; lines ${number} to ${lastLine} were skipped` : '';
      return { number, key, problem: problem + extent };
    }
    if (key === undefined) return { number, problem: `the column ${JSON.stringify(name)} is empty` };
    let value = '';
    for (const [i, jsonPrefix] of jsonPrefixes.entries()) value += jsonPrefix + JSON.stringify(fields[i]);
    return validateRecord({ number, key, value: `${value}}` }, this.#limits);
  }

  #findProblem({ fields, text, errors }: Row, columns: number): string | undefined {
    if (errors[0]?.code === 'MissingQuotes') return 'a quote is not closed';
    if (errors.length > 0) return 'a quote inside a quoted field must be doubled';
    if (fields.length !== columns) return `expected ${columns} fields, found ${fields.length}`;
    const isInvalid = this.#hasInvalidBytes && text.includes(REPLACEMENT_CHARACTER);
    return isInvalid ? 'not UTF-8: convert the file, for example with iconv' : undefined;
  }
}

/** @throws RumeurError `ARGUMENT_INVALID` */
function parseHeader(text: string, keyColumn: string): Header {
  const [firstLine = ''] = text.split(/[\r\n]/, 1);
  const hasLoneCarriageReturn = /^\r(?!\n)/.test(text.slice(firstLine.length));
  // A line that ends with CR LF is split at the LF, so that a file can mix both.
  const newline = hasLoneCarriageReturn ? '\r' : '\n';
  const candidates = DELIMITERS.map((delimiter) => {
    const [row] = splitRows(firstLine, { delimiter, newline });
    return { delimiter, columns: row?.fields ?? [], errors: row?.errors ?? [] };
  });
  const found = candidates.find(({ columns }) => columns.includes(keyColumn));
  if (!found) {
    const [widest] = candidates.toSorted((a, b) => b.columns.length - a.columns.length);
    const names = widest?.columns.map((column) => JSON.stringify(shorten(column)));
    throw new RumeurError('ARGUMENT_INVALID', `the file has no column ${JSON.stringify(keyColumn)}`, {
      hint: `the first line must name the columns, in UTF-8. Found: ${names?.join(', ')}`,
    });
  }
  const { delimiter, columns, errors } = found;
  if (errors.length > 0) {
    throw new RumeurError('ARGUMENT_INVALID', 'the first line has a misplaced quote', {
      hint: 'close each quote, and keep the names of the columns on one line',
    });
  }
  const repeated = columns.find((column, i) => columns.indexOf(column) !== i);
  if (repeated !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', `the file has two columns ${JSON.stringify(repeated)}`, {
      hint: 'give each column its own name in the first line',
    });
  }
  const jsonPrefixes = columns.map((column, i) => `${i === 0 ? '{' : ','}${JSON.stringify(column)}:`);
  return { delimiter, newline, jsonPrefixes, keyIndex: columns.indexOf(keyColumn) };
}

/** The last row is the text after the last line break, and may be empty. */
function splitRows(text: string, { delimiter, newline }: Pick<Header, 'delimiter' | 'newline'>): Row[] {
  const rows: Row[] = [];
  let start = 0;
  // Papa Parse strips a leading U+FEFF. Add a second one, so that the row keeps its own.
  Papa.parse<string[]>(text.startsWith(BYTE_ORDER_MARK) ? BYTE_ORDER_MARK + text : text, {
    delimiter,
    newline,
    step({ data: fields, errors, meta: { cursor } }) {
      const rowText = text.slice(start, cursor);
      start = cursor;
      removeCarriageReturn(fields, rowText, delimiter);
      rows.push({ fields, text: rowText, errors });
    },
  });
  return rows;
}

/** The CR of a CR LF is part of the last field, unless that field is quoted. */
function removeCarriageReturn(fields: string[], rowText: string, delimiter: string): void {
  const last = fields.at(-1) ?? '';
  if (!last.endsWith('\r')) return;
  const isUnquoted = (delimiter + rowText).endsWith(`${delimiter}${last}\n`);
  if (isUnquoted) fields[fields.length - 1] = last.slice(0, -1);
}

function countOccurrences(text: string, character: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
}

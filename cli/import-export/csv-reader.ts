import { StringDecoder } from 'node:string_decoder';
import type { ValueLimits } from '../../src/contract/key-value-validation.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { pluralize } from '../../src/reporting/format.ts';
import {
  BYTE_ORDER_MARK,
  type DialectOptions,
  findOpeningQuote,
  guessQuoting,
  type Header,
  looksMerged,
  parseHeader,
  type Quoting,
  type Row,
  splitRows,
} from './csv-dialect.ts';
import { NOT_UTF_8, Utf8Validator } from './encodings.ts';
import type { KeyField } from './key-field.ts';
import { type ParsedRecord, validateRecord } from './record-format.ts';
import { takeBucketField } from './bucket-field.ts';

/** Limits the work for an unclosed quote, because each chunk parses the unfinished row again. */
const MAX_ROW_LENGTH = 16 * 2 ** 20;
/** How many characters after the first opening quote decide the quoting of a tab-separated file. */
const QUOTING_SAMPLE_LENGTH = 2 * 2 ** 20;
const REPLACEMENT_CHARACTER = '\uFFFD';
const QUOTING_HINT = '(if quotes are ordinary text, add --quoting none)';

export interface CsvOptions extends DialectOptions {
  readonly limits: ValueLimits;
  readonly warn: (text: string) => void;
  /** Accepts rows that omit their last fields without a warning, even if only one field remains. */
  readonly allowsShortRows?: boolean;
}

/**
 * Turns CSV (RFC 4180) or TSV into records, using bounded memory. The first row names the columns. Each further
 * row becomes an object of strings, because a guessed type would turn the postcode 01234 into 1234.
 *
 * Both methods throw `ARGUMENT_INVALID` for an unusable header.
 */
export class CsvReader {
  readonly #keyField: KeyField;
  readonly #options: CsvOptions;
  readonly #decoder = new StringDecoder();
  readonly #utf8 = new Utf8Validator();
  /** An unclosed quote makes the rest of the input unreadable. */
  #hasUnclosedQuote = false;
  #header: Header | undefined;
  #quoting: Quoting | undefined;
  #shortRows: { count: number; readonly firstLine: number } | undefined;
  /** The text of the unfinished row. */
  #rest = '';
  /** The line on which the next row starts. */
  #line = 1;

  constructor(keyField: KeyField, options: CsvOptions) {
    this.#keyField = keyField;
    this.#options = options;
  }

  /** Adds a chunk of input and returns the records that it completes. */
  push(chunk: Uint8Array): ParsedRecord[] {
    if (this.#hasUnclosedQuote) return [];
    if (this.#rest.length > MAX_ROW_LENGTH) {
      this.#hasUnclosedQuote = true;
      return [
        {
          number: this.#line,
          problem: `a quote is not closed ${QUOTING_HINT}, so the rest of the file was skipped`,
        },
      ];
    }
    this.#utf8.add(chunk);
    this.#rest += this.#decoder.write(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length));
    return this.#readRows(false);
  }

  /** Call it after the last chunk. */
  end(): ParsedRecord[] {
    if (this.#hasUnclosedQuote) return [];
    this.#utf8.add(undefined);
    this.#rest += this.#decoder.end();
    const lacksLineBreak = /[^\r\n]$/.test(this.#rest);
    // Complete a CR LF that is cut in half.
    if (this.#header?.newline === '\n' && this.#rest.endsWith('\r')) this.#rest += '\n';
    const records = this.#readRows(true);
    if (this.#shortRows && !this.#options.allowsShortRows) {
      const { count, firstLine } = this.#shortRows;
      this.#options.warn(
        `line ${firstLine}: the last fields are missing, and are read as empty (${pluralize(count, 'row')} in total). If that is right, add --allow-short-rows`,
      );
    }
    if (lacksLineBreak) {
      this.#options.warn(
        `line ${this.#line}: the file ends without a line break, so it may be cut off. If it is complete, add a line break`,
      );
    }
    return records;
  }

  #hasInvalidBytes(text: string): boolean {
    return !this.#utf8.isValid && text.includes(REPLACEMENT_CHARACTER);
  }

  #readHeader(): Header {
    if (this.#rest.startsWith(BYTE_ORDER_MARK)) this.#rest = this.#rest.slice(1);
    const [firstLine = ''] = this.#rest.split(/[\r\n]/, 1);
    if (this.#hasInvalidBytes(firstLine)) {
      throw new RumeurError('ARGUMENT_INVALID', `the first line is ${NOT_UTF_8}`);
    }
    const { name } = this.#keyField;
    // In a file without a header, a position such as 1 often equals a value of the first record.
    if (/^\d+$/.test(name)) {
      throw new RumeurError('ARGUMENT_INVALID', `--key takes the name of a column, not the number ${name}`, {
        hint: 'add a first line that names the columns, or rename the column if its name is a number',
      });
    }
    return parseHeader(this.#rest, name, this.#options);
  }

  /** Decides the quoting at the first field that depends on it. Returns false if that needs more input. */
  #settleQuoting(header: Header, isLast: boolean): boolean {
    if (this.#quoting !== undefined) return true;
    const quoteAt = findOpeningQuote(this.#rest);
    if (quoteAt < 0) return true;
    if (!isLast && this.#rest.length < quoteAt + QUOTING_SAMPLE_LENGTH) return false;
    this.#quoting = guessQuoting(this.#rest, header, isLast);
    if (this.#quoting === 'none') {
      const line = this.#line + countOccurrences(this.#rest.slice(0, quoteAt), header.newline);
      this.#options.warn(
        `line ${line}: a field starts with a quote, and all quotes are kept as text. If that is right, add --quoting none. If they enclose fields, add --quoting csv`,
      );
    }
    return true;
  }

  #readRows(isLast: boolean): ParsedRecord[] {
    if (!this.#header) {
      // A CR at the end may be the first half of a CR LF.
      const hasFirstLine = isLast || /\n|\r./s.test(this.#rest);
      if (!hasFirstLine) return [];
      this.#header = this.#readHeader();
      this.#quoting = this.#header.quoting;
    }
    const header = this.#header;
    if (!this.#settleQuoting(header, isLast)) return [];
    const rows = splitRows(this.#rest, header, this.#quoting);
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

  #toRecord(number: number, row: Row, header: Header): ParsedRecord {
    const { jsonPrefixes, keyIndex, newline } = header;
    const { fields } = row;
    const { name, prefix } = this.#keyField;
    const id = fields[keyIndex];
    const key = id ? prefix + id : undefined;
    const lastLine = row.text.endsWith(newline) ? this.#line - 1 : this.#line;
    const problem = this.#findProblem(row, header, lastLine > number);
    if (problem !== undefined) {
      const extent = lastLine > number ? `; lines ${number} to ${lastLine} were skipped` : '';
      return { number, key, problem: problem + extent };
    }
    if (key === undefined) return { number, problem: `the column ${JSON.stringify(name)} is empty` };
    if (fields.length < jsonPrefixes.length) {
      this.#shortRows ??= { count: 0, firstLine: number };
      this.#shortRows.count++;
    }
    let value = '';
    for (const [i, jsonPrefix] of jsonPrefixes.entries()) {
      value += jsonPrefix + JSON.stringify(fields[i] ?? '');
    }
    return validateRecord({ number, ...takeBucketField(key, `${value}}`) }, this.#options.limits);
  }

  #findProblem(row: Row, header: Header, spansLines: boolean): string | undefined {
    const { fields, text, errors } = row;
    if (errors[0]?.code === 'MissingQuotes') return `a quote is not closed ${QUOTING_HINT}`;
    if (errors.length > 0) return `a quote inside a quoted field must be doubled ${QUOTING_HINT}`;
    if (spansLines && this.#options.quoting === undefined && looksMerged(row, header)) {
      return 'two quotes enclose lines that look like rows (add --quoting none if they are rows, or --quoting csv if they are one field)';
    }
    if (this.#hasInvalidBytes(text)) return NOT_UTF_8;
    const columns = header.jsonPrefixes.length;
    if (fields.length === columns) return undefined;
    const mismatch = `expected ${columns} fields, found ${fields.length}`;
    if (fields.length > columns) return mismatch;
    if (this.#options.allowsShortRows) return undefined;
    // A line without a delimiter may be a comment or a footer. One without a line break may be cut off.
    const isDoubtful = fields.length === 1 || !text.endsWith(header.newline);
    return isDoubtful ? `${mismatch} (if the others are empty, add --allow-short-rows)` : undefined;
  }
}

function countOccurrences(text: string, character: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
}

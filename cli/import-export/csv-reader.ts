import type { ValueLimits } from '../../src/contract/key-value-validation.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { pluralize } from '../../src/reporting/format.ts';
import { takeBucketField } from './bucket-field.ts';
import {
  findOpeningQuote,
  guessQuoting,
  looksMerged,
  type Quoting,
  type Row,
  splitRows,
} from './csv-dialect.ts';
import { type DialectOptions, findHeader, type Header, isEmptyRow, repeatsHeader } from './csv-header.ts';
import { RowConverter } from './csv-types.ts';
import { unescapeFormula } from './formula-escape.ts';
import { joinKey, type KeyField } from './key-field.ts';
import { type ParsedRecord, validateRecord } from './record-format.ts';
import { countOccurrences, describeLongLine, MAX_LINE_LENGTH } from './text.ts';

/** The header is in the lines that start within this many characters. */
const HEADER_SAMPLE_LENGTH = 2 ** 16;
/** How many characters after the first opening quote decide the quoting of a tab-separated file. */
const QUOTING_SAMPLE_LENGTH = 2 * 2 ** 20;
const QUOTING_HINT = '(if quotes are ordinary text, add --quoting none)';
const PADDED_TSV_FIELD = /(?:^|\t) | (?:\t|\r?\n|$)/;
const KEPT_ESCAPE_NOTE =
  'has an apostrophe before a formula, which is kept. If an export added it, save the file with a byte order mark, and import it with --mode replace';
const TOTAL = /^(?:(?:grand )?totals?|sum):?$/i;

export interface CsvOptions extends DialectOptions {
  readonly limits: ValueLimits;
  /** Reports a sign that the file is damaged or misread. */
  readonly warn: (text: string) => void;
  /** Reports how the layout of the file was read. */
  readonly note: (text: string) => void;
  /** Accepts rows that omit their last fields without a warning, even if only one field remains. */
  readonly allowsShortRows?: boolean;
}

type ConvertingHeader = Header & { readonly converter: RowConverter };

/**
 * Turns CSV (RFC 4180) or TSV into records, using bounded memory. Each row below the header becomes an object of
 * strings, because a guessed type would turn the postcode 01234 into 1234. Only an export has types.
 *
 * Both methods throw `ARGUMENT_INVALID` for an unusable header.
 */
export class CsvReader {
  readonly #keyField: KeyField;
  readonly #options: CsvOptions;
  #header: ConvertingHeader | undefined;
  #quoting: Quoting | undefined;
  #shortRows: { count: number; readonly firstLine: number } | undefined;
  readonly #notedKinds = new Set<string>();
  #lastRecord = { line: 0, keyParts: [''] };
  /** What follows a row that is too long. An unclosed quote makes the rest of the input unreadable. */
  #skips: 'line' | 'file' | undefined;
  /** The text that has not become rows yet. */
  #rest = '';
  /** The length of `#rest` at which to parse it again. It doubles, so that a long row takes linear time. */
  #parseAt = 0;
  /** The line on which the next row starts. */
  #line = 1;

  constructor(keyField: KeyField, options: CsvOptions) {
    // In a file without a header, a position such as 1 often equals a value of the first record.
    const position = keyField.names.find((name) => /^\d+$/.test(name));
    if (position !== undefined) {
      const message = `--key takes the name of a column, not the number ${position}`;
      throw new RumeurError('ARGUMENT_INVALID', message, {
        hint: 'add a first line that names the columns, or rename the column if its name is a number',
      });
    }
    this.#keyField = keyField;
    this.#options = options;
  }

  /** Adds a chunk of input and returns the records that it completes. */
  push(chunk: string): ParsedRecord[] {
    if (this.#skips === 'file') return [];
    this.#rest += this.#skips === 'line' ? this.#skipLine(chunk) : chunk;
    if (this.#rest.length < this.#parseAt) return [];
    const records = this.#readRows(false);
    this.#parseAt = Math.min(2 * this.#rest.length, MAX_LINE_LENGTH + 1);
    return records;
  }

  /** Call it after the last chunk. */
  end(): ParsedRecord[] {
    const { warn, note, allowsShortRows } = this.#options;
    const lacksLineBreak = /[^\r\n ] *$/.test(this.#rest.slice(-HEADER_SAMPLE_LENGTH));
    const records = this.#readRows(true);
    if (this.#shortRows && !allowsShortRows) {
      const { count, firstLine } = this.#shortRows;
      warn(
        `line ${firstLine}: the last fields are missing, and are read as empty (${pluralize(count, 'row')} in total). If that is right, add --allow-short-rows`,
      );
    }
    if (lacksLineBreak) {
      warn(
        `line ${this.#line}: the file ends without a line break, so it may be cut off. If it is complete, add a line break`,
      );
    }
    if (this.#lastRecord.keyParts.some((part) => TOTAL.test(part))) {
      note(`line ${this.#lastRecord.line} looks like a row of totals, but is read as a record`);
    }
    return records;
  }

  /** Returns the text after the end of the line. */
  #skipLine(chunk: string): string {
    const end = chunk.indexOf(this.#header?.newline ?? '\n');
    if (end < 0) return '';
    this.#skips = undefined;
    this.#line++;
    return chunk.slice(end + 1);
  }

  /** Takes the header from `#rest`. Returns `undefined` if that needs more input. */
  #readHeader(isLast: boolean): ConvertingHeader | undefined {
    // A CR at the end may be the first half of a CR LF.
    const lineEnd = this.#rest.slice(HEADER_SAMPLE_LENGTH).search(/\n|\r[^\n]/);
    if (lineEnd < 0 && !isLast && this.#rest.length <= MAX_LINE_LENGTH) return undefined;
    const sample = lineEnd < 0 ? this.#rest : this.#rest.slice(0, HEADER_SAMPLE_LENGTH + lineEnd + 1);
    const header = findHeader(sample, this.#keyField.names, this.#options);
    const { note } = this.#options;
    if (header.hasTitle) note(`line ${header.line} is the header, so the text above it is skipped`);
    this.#line += countOccurrences(sample.slice(0, header.end), header.newline);
    this.#rest = this.#rest.slice(header.end);
    this.#quoting = header.quoting;
    return { ...header, converter: new RowConverter(header) };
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
    this.#header ??= this.#readHeader(isLast);
    const header = this.#header;
    if (!header) return [];
    if (isLast) this.#rest = finishLastLine(this.#rest, header);
    if (!this.#settleQuoting(header, isLast)) return [];
    const rows = splitRows(this.#rest, header, this.#quoting);
    const unfinished = isLast ? undefined : rows.pop();
    this.#rest = unfinished?.text ?? '';
    const records: ParsedRecord[] = [];
    for (const row of rows) {
      const number = this.#line;
      this.#line += countOccurrences(row.text, header.newline);
      if (isEmptyRow(row)) continue;
      if (repeatsHeader(row, number, header)) {
        this.#options.note(`line ${number} repeats the header, and is skipped`);
      } else {
        records.push(this.#toRecord(number, row, header));
      }
    }
    if (unfinished && this.#rest.length > MAX_LINE_LENGTH) {
      records.push(this.#skipLongRow(unfinished, header));
    }
    return records;
  }

  #skipLongRow(row: Row, header: Header): ParsedRecord {
    const number = this.#line;
    this.#line += countOccurrences(row.text, header.newline);
    this.#rest = '';
    this.#skips = hasOpenQuote(row) ? 'file' : 'line';
    if (this.#skips === 'line') return { number, problem: describeLongLine() };
    return { number, problem: `a quote is not closed ${QUOTING_HINT}, so the rest of the file was skipped` };
  }

  #toRecord(number: number, row: Row, header: ConvertingHeader): ParsedRecord {
    const { keyIndexes, newline, converter } = header;
    const mayHaveEscapes = header.escapesFormulas && row.text.includes("'");
    const cells = mayHaveEscapes ? row.fields.map(unescapeFormula) : row.fields;
    const keyParts = keyIndexes.map((index) => cells[index] ?? '');
    const emptyPart = keyParts.indexOf('');
    const key = emptyPart < 0 ? joinKey(keyParts, this.#keyField) : undefined;
    const lastLine = row.text.endsWith(newline) ? this.#line - 1 : this.#line;
    const problem = this.#findProblem(row, header, lastLine > number);
    if (problem !== undefined) {
      const extent = lastLine > number ? `; lines ${number} to ${lastLine} were skipped` : '';
      return { number, key, problem: problem + extent };
    }
    if (key === undefined) {
      return { number, problem: `the column ${JSON.stringify(this.#keyField.names[emptyPart])} is empty` };
    }
    this.#observeLayout(number, row, header);
    this.#lastRecord = { line: number, keyParts };
    let json: string;
    try {
      json = converter.toJson(cells);
    } catch (error) {
      return { number, key, problem: (error as SyntaxError).message };
    }
    return validateRecord({ number, ...takeBucketField(key, json) }, this.#options.limits);
  }

  #observeLayout(number: number, { fields, text }: Row, header: Header): void {
    if (fields.length < header.labels.length) {
      this.#shortRows ??= { count: 0, firstLine: number };
      this.#shortRows.count++;
    }
    if (header.keepsSpaces && PADDED_TSV_FIELD.test(text)) {
      this.#noteOnce(number, 'has spaces around a field, which are data in this tab-separated file');
    }
    const mayHaveEscapes = !header.escapesFormulas && text.includes("'");
    if (mayHaveEscapes && fields.some((field) => unescapeFormula(field) !== field)) {
      this.#noteOnce(number, KEPT_ESCAPE_NOTE);
    }
  }

  #noteOnce(number: number, kind: string): void {
    if (!this.#notedKinds.has(kind)) this.#options.note(`line ${number} ${kind}`);
    this.#notedKinds.add(kind);
  }

  #findProblem(row: Row, header: Header, spansLines: boolean): string | undefined {
    const { fields, text, errors } = row;
    const { names, labels } = header;
    if (errors[0]?.code === 'MissingQuotes') return `a quote is not closed ${QUOTING_HINT}`;
    if (errors.length > 0) return `a quote inside a quoted field must be doubled ${QUOTING_HINT}`;
    if (spansLines && this.#options.quoting === undefined && looksMerged(row, header)) {
      return 'two quotes enclose lines that look like rows (add --quoting none if they are rows, or --quoting csv if they are one field)';
    }
    if (fields.length > names.length) return `expected ${names.length} fields, found ${fields.length}`;
    const unnamed = findUnnamedValue(fields, names);
    if (unnamed >= 0) return `column ${unnamed + 1} has a value, but no name in line ${header.line}`;
    if (fields.length >= labels.length || this.#options.allowsShortRows) return undefined;
    // A line without a delimiter may be a comment or a footer. One without a line break may be cut off.
    const isDoubtful = fields.length === 1 || !text.endsWith(header.newline);
    if (!isDoubtful) return undefined;
    return `expected ${labels.length} fields, found ${fields.length} (if the others are empty, add --allow-short-rows)`;
  }
}

/** A record can have only one field with an empty name, such as the index that pandas writes. */
function findUnnamedValue(fields: readonly string[], names: readonly string[]): number {
  const first = names.indexOf('');
  return first < 0 ? -1 : fields.findIndex((field, i) => i > first && names[i] === '' && field !== '');
}

const hasOpenQuote = ({ errors }: Row): boolean => errors.some(({ code }) => code === 'MissingQuotes');

/** Completes a CR LF that is cut in half, or removes the padding after the last field. */
function finishLastLine(text: string, { newline, keepsSpaces }: Header): string {
  if (newline === '\n' && text.endsWith('\r')) return `${text}\n`;
  return keepsSpaces ? text : text.replace(/(?<! ) +$/, '');
}

/** Detects how a CSV or TSV file separates and quotes its fields, and splits its text into rows. */
import Papa from 'papaparse';
import { RumeurError } from '../../src/model/base/errors.ts';
import type { FileFormat } from './files.ts';
import { shorten } from './key-field.ts';

/** With `csv`, quotes enclose a field, as in RFC 4180. With `none`, a quote is an ordinary character. */
export const QUOTINGS = ['csv', 'none'] as const;
export type Quoting = (typeof QUOTINGS)[number];

const DELIMITERS = [',', ';', '\t', '|'];
export const BYTE_ORDER_MARK = '\uFEFF';

export interface DialectOptions {
  readonly format: FileFormat;
  /** By default, it is `csv`, except that it is guessed if the delimiter is a tab. */
  readonly quoting?: Quoting | undefined;
}

export interface Header {
  readonly delimiter: string;
  readonly newline: '\n' | '\r';
  /** For each column, the JSON text that precedes its value in a record. */
  readonly jsonPrefixes: readonly string[];
  readonly keyIndex: number;
  /** `undefined` if only the rows can show it. */
  readonly quoting: Quoting | undefined;
}

export interface Row {
  readonly fields: string[];
  /** The text of the row, with its line break. */
  readonly text: string;
  /** The problems with its quotes. */
  readonly errors: readonly Papa.ParseError[];
}

/** Returns where the first tab-separated field starts with a quote, or -1. */
export const findOpeningQuote = (text: string): number => text.search(/(?<![^\t\r\n])"/);

/**
 * Guesses the quoting of tab-separated text. Spreadsheets quote fields as in CSV, but the media type
 * text/tab-separated-values has no quoting. Quotes are removed only if all are well placed, and one was needed.
 * @param isWhole whether the sample reaches the end of the file
 */
export function guessQuoting(sample: string, header: Header, isWhole: boolean): Quoting {
  const rows = splitRows(sample, header, 'csv');
  if (!isWhole) rows.pop();
  if (rows.some((row) => row.errors.length > 0 || looksMerged(row, header))) return 'none';
  const fullRows = rows.filter((row) => hasAllFields(row, header));
  return fullRows.some(hasNeededQuotes) ? 'csv' : 'none';
}

const hasAllFields = ({ fields }: Row, header: Header): boolean =>
  fields.length === header.jsonPrefixes.length;

const hasNeededQuotes = ({ fields, text }: Row): boolean =>
  fields.some((field) => NEEDS_TSV_QUOTES.test(field) && text.includes(quoteField(field)));

const NEEDS_TSV_QUOTES = /["\t\r\n]/;

/** Quotes a field only if it needs quotes, so that `guessQuoting` recognizes them. */
export const formatTsvField = (field: string): string =>
  NEEDS_TSV_QUOTES.test(field) ? quoteField(field) : field;

const quoteField = (field: string): string => `"${field.replaceAll('"', '""')}"`;

/** Formats a row, without its line break, so that `looksMerged` is false whatever the fields contain. */
export const quoteAllFields = (fields: readonly string[], { delimiter }: Header): string =>
  fields.map(quoteField).join(delimiter);

/** Whether a row with line breaks is more likely to be several rows between two stray quotes. */
export function looksMerged(row: Row, header: Header): boolean {
  const { fields, text } = row;
  if (hasAllFields(row, header)) {
    // Stray quotes swallow the delimiters between them, and do not enclose every field.
    const mayEncloseRows = fields.some(
      (field) => field.includes(header.newline) && field.includes(header.delimiter),
    );
    if (!mayEncloseRows || text.startsWith(quoteAllFields(fields, header))) return false;
  }
  const [first = '', ...others] = text.split(header.newline).filter((line) => line.trim() !== '');
  const rowCount = others.filter((line) => looksLikeRow(line, header)).length;
  return rowCount > others.length / 2 && looksLikeRow(first, header);
}

function looksLikeRow(line: string, { delimiter, jsonPrefixes, keyIndex }: Header): boolean {
  // A comma before a space is usually punctuation.
  const fields = line.replaceAll(', ', ' ').split(delimiter);
  const hasKey = /[\p{L}\p{N}]/u.test(fields[keyIndex] ?? '');
  if (!hasKey || fields.length === 1) return false;
  // Tabs are rare in text, so even a short row counts.
  return delimiter === '\t' || fields.length === jsonPrefixes.length;
}

/**
 * Parses the first line. The delimiter is the first one that yields the key column.
 * @throws RumeurError `ARGUMENT_INVALID`
 */
export function parseHeader(text: string, keyColumn: string, { format, quoting }: DialectOptions): Header {
  const [firstLine = ''] = text.split(/[\r\n]/, 1);
  const hasLoneCarriageReturn = /^\r(?!\n)/.test(text.slice(firstLine.length));
  // A line that ends with CR LF is split at the LF, so that a file can mix both.
  const newline = hasLoneCarriageReturn ? '\r' : '\n';
  const delimiters = format === 'tsv' ? ['\t', ...DELIMITERS] : DELIMITERS;
  const candidates = delimiters.map((delimiter) => {
    const [row] = splitRows(firstLine, { delimiter, newline }, quoting);
    return { delimiter, columns: row?.fields ?? [], errors: row?.errors ?? [] };
  });
  const found = candidates.find(({ columns }) => columns.includes(keyColumn));
  if (!found) {
    const [widest] = candidates.toSorted((a, b) => b.columns.length - a.columns.length);
    const names = widest?.columns.map((column) => JSON.stringify(shorten(column)));
    throw new RumeurError('ARGUMENT_INVALID', `the file has no column ${JSON.stringify(keyColumn)}`, {
      hint: `the first line must name the columns, in UTF-8 or the --encoding. Found: ${names?.join(', ')}`,
    });
  }
  const { delimiter, columns, errors } = found;
  if (errors.length > 0) {
    throw new RumeurError('ARGUMENT_INVALID', 'the first line has a misplaced quote', {
      hint: 'close each quote, and keep the names of the columns on one line. If quotes are ordinary text, add --quoting none',
    });
  }
  const repeated = columns.find((column, i) => columns.indexOf(column) !== i);
  if (repeated !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', `the file has two columns ${JSON.stringify(repeated)}`, {
      hint: 'give each column its own name in the first line',
    });
  }
  const jsonPrefixes = columns.map((column, i) => `${i === 0 ? '{' : ','}${JSON.stringify(column)}:`);
  const keyIndex = columns.indexOf(keyColumn);
  const usesQuotes = delimiter !== '\t' || findOpeningQuote(firstLine) >= 0;
  const detected = usesQuotes ? 'csv' : undefined;
  return { delimiter, newline, jsonPrefixes, keyIndex, quoting: quoting ?? detected };
}

/** The last row is the text after the last line break, and may be empty. */
export function splitRows(
  text: string,
  { delimiter, newline }: Pick<Header, 'delimiter' | 'newline'>,
  quoting: Quoting | undefined,
): Row[] {
  const rows: Row[] = [];
  let start = 0;
  // Papa Parse strips a leading U+FEFF. Add a second one, so that the row keeps its own.
  Papa.parse<string[]>(text.startsWith(BYTE_ORDER_MARK) ? BYTE_ORDER_MARK + text : text, {
    delimiter,
    newline,
    // The fast mode ignores quotes. By default, Papa Parse uses it for text that has none.
    fastMode: quoting === 'none' ? true : undefined,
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

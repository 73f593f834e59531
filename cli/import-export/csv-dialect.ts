/** Splits CSV or TSV text into rows, formats rows, and decides what a quote means. */
import Papa from 'papaparse';
import { BYTE_ORDER_MARK } from './text.ts';

/** With `csv`, quotes enclose a field, as in RFC 4180. With `none`, a quote is an ordinary character. */
export const QUOTINGS = ['csv', 'none'] as const;
export type Quoting = (typeof QUOTINGS)[number];

export interface Dialect {
  readonly delimiter: string;
  /** A line that ends with CR LF is split at the LF, so that a file can mix both. */
  readonly newline: '\n' | '\r';
  /** Whether the spaces around a field are data, even without quotes. */
  readonly keepsSpaces: boolean;
}

/** A dialect, and the columns that its rows should have. */
export interface Table extends Dialect {
  /** The name of an unused column is empty. */
  readonly names: readonly string[];
  readonly keyIndexes: readonly number[];
  /** The names in the form of `toLabel`, without the unused columns at the end. */
  readonly labels: readonly string[];
  /** Whether quotes enclose every name in the header. */
  readonly quotesAllNames: boolean;
}

export interface Row {
  readonly fields: string[];
  /** The text of the row, with its line break and without its padding. */
  readonly text: string;
  /** The problems with its quotes. */
  readonly errors: readonly Papa.ParseError[];
}

/** Returns the position of the first quote that starts a tab-separated field, or -1. */
export function findOpeningQuote(text: string): number {
  const match = /(?:^|[\t\r\n]) *"/.exec(text);
  return match ? match.index + match[0].length - 1 : -1;
}

/**
 * Guesses the quoting of tab-separated text. Spreadsheets quote fields as in CSV, but the media type
 * text/tab-separated-values has no quoting. Quotes are removed only if all are well placed, and one was needed.
 * @param isWhole whether the sample reaches the end of the file
 */
export function guessQuoting(sample: string, table: Table, isWhole: boolean): Quoting {
  const rows = splitRows(sample, table, 'csv');
  if (!isWhole) rows.pop();
  if (rows.some((row) => row.errors.length > 0 || looksMerged(row, table))) return 'none';
  const fullRows = rows.filter((row) => hasAllFields(row, table));
  return fullRows.some((row) => hasNeededQuotes(row, table)) ? 'csv' : 'none';
}

const hasAllFields = ({ fields }: Row, table: Table): boolean => fields.length === table.names.length;

function hasNeededQuotes(row: Row, table: Table): boolean {
  if (quotesAllFields(row, table) && listsNames(row.fields, table)) return true;
  return row.fields.some((field) => NEEDS_QUOTES.test(field) && row.text.includes(quoteField(field)));
}

/** A spreadsheet may split a row at each of these delimiters, and a part could then start a formula. */
const NEEDS_QUOTES = /[",;\t\r\n]|^\s|\s$/;

const quoteField = (field: string): string => `"${field.replaceAll('"', '""')}"`;

const quoteIfNeeded = (field: string): string => (NEEDS_QUOTES.test(field) ? quoteField(field) : field);

export const quotesAllFields = ({ fields, text }: Row, { delimiter }: Dialect): boolean =>
  text.startsWith(fields.map(quoteField).join(delimiter));

/** Quotes a field only if it needs quotes, so that `guessQuoting` recognizes them. */
export const formatFields = (fields: readonly string[], delimiter: string): string =>
  `${fields.map(quoteIfNeeded).join(delimiter)}\r\n`;

/** Formats a record. It quotes all fields if a reader would otherwise take the row for something else. */
export function formatRow(fields: string[], table: Table): string {
  const text = formatFields(fields, table.delimiter);
  const row = { fields, text, errors: [] };
  const isAmbiguous = looksMerged(row, table) || listsNames(fields, table);
  return isAmbiguous ? `${fields.map(quoteField).join(table.delimiter)}\r\n` : text;
}

/** Reduces the name of a column to what people mean by it. After a byte order mark, a name still has its quotes. */
export const toLabel = (name: string): string => name.replaceAll('"', '').trim().toLowerCase();

export function toLabels(names: readonly string[]): string[] {
  const labels = names.map(toLabel);
  return labels.slice(0, labels.findLastIndex((label) => label !== '') + 1);
}

/** Whether the fields are the names of the columns, in any order. */
export function listsNames(fields: readonly string[], { labels }: Table): boolean {
  if (!labels.includes(toLabel(fields[0] ?? ''))) return false;
  return toLabels(fields).sort().join() === labels.toSorted().join();
}

/** Whether a row with line breaks is more likely to be several rows between two stray quotes. */
export function looksMerged(row: Row, table: Table): boolean {
  const { fields, text } = row;
  if (hasAllFields(row, table)) {
    // Stray quotes swallow the delimiters between them, and do not enclose every field.
    const mayEncloseRows = fields.some(
      (field) => field.includes(table.newline) && field.includes(table.delimiter),
    );
    if (!mayEncloseRows || quotesAllFields(row, table)) return false;
  }
  const [first = '', ...others] = text.split(table.newline).filter((line) => line.trim() !== '');
  const rowCount = others.filter((line) => looksLikeRow(line, table)).length;
  return rowCount > others.length / 2 && looksLikeRow(first, table);
}

function looksLikeRow(line: string, { delimiter, names, keyIndexes }: Table): boolean {
  // A comma before a space is usually punctuation.
  const fields = line.replaceAll(', ', ' ').split(delimiter);
  const hasKey = keyIndexes.every((index) => /[\p{L}\p{N}]/u.test(fields[index] ?? ''));
  if (!hasKey || fields.length === 1) return false;
  // Tabs are rare in text, so even a short row counts.
  return delimiter === '\t' || fields.length === names.length;
}

/** The last row is the text after the last line break, and may be empty. */
export function splitRows(input: string, dialect: Dialect, quoting: Quoting | undefined): Row[] {
  const { delimiter, newline } = dialect;
  const text = dialect.keepsSpaces ? input : removePadding(input, dialect, quoting);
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

/**
 * Removes the spaces around each field, but not those inside its quotes. Papa Parse cannot do that: it does not say
 * which fields had quotes, and takes a quote after a space for text. Spaces at the very end stay, because the next
 * chunk may continue their field.
 */
function removePadding(input: string, { delimiter, newline }: Dialect, quoting: Quoting | undefined): string {
  const separator = `[${RegExp.escape(delimiter)}${newline}]`;
  const leading = quoting === 'none' ? `(${separator}) +` : `(${separator})(?: *(")| +)`;
  // Only the first space of a run starts a match, so that a long run takes linear time.
  const trailing = ` (?<!  ) *(?=${separator}|\\r\\n)`;
  const padding = new RegExp(`${leading}|${trailing}`, 'g');
  // As in Papa Parse, a quote closes a field only at the end of that field.
  const innerQuote = new RegExp(`""|"(?=\\s*?${separator})`, 'g');
  const text = newline + input;
  let result = '';
  let copiedUpTo = 0;
  for (let match = padding.exec(text); match; match = padding.exec(text)) {
    const [found, before = '', quote = ''] = match;
    if (found !== before + quote) {
      result += text.slice(copiedUpTo, match.index) + before + quote;
      copiedUpTo = padding.lastIndex;
    }
    if (quote !== '') padding.lastIndex = skipQuotedField(text, padding.lastIndex, innerQuote);
  }
  return copiedUpTo === 0 ? input : (result + text.slice(copiedUpTo)).slice(1);
}

/** Returns the position after the closing quote. One pattern for a whole field could overflow the stack. */
function skipQuotedField(text: string, start: number, innerQuote: RegExp): number {
  innerQuote.lastIndex = start;
  let match = innerQuote.exec(text);
  while (match?.[0] === '""') match = innerQuote.exec(text);
  return match ? innerQuote.lastIndex : text.length;
}

/** The CR of a CR LF is part of the last field, unless that field is quoted. */
function removeCarriageReturn(fields: string[], rowText: string, delimiter: string): void {
  const last = fields.at(-1) ?? '';
  if (!last.endsWith('\r')) return;
  const isUnquoted = (delimiter + rowText).endsWith(`${delimiter}${last}\n`);
  if (isUnquoted) fields[fields.length - 1] = last.slice(0, -1);
}

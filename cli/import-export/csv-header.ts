/** Finds the row that names the columns of a CSV or TSV file. It is the first row that has the key columns. */
import Papa from 'papaparse';
import { RumeurError } from '../../src/model/base/errors.ts';
import { quoteArgument } from '../../src/model/base/quote-argument.ts';
import {
  type Dialect,
  findOpeningQuote,
  listsNames,
  quotesAllFields,
  type Quoting,
  type Row,
  splitRows,
  type Table,
  toLabel,
  toLabels,
} from './csv-dialect.ts';
import type { FileFormat } from './files.ts';
import { unescapeFormula } from './formula-escape.ts';
import { BYTE_ORDER_MARK, countOccurrences, shorten } from './text.ts';

const DELIMITERS = [',', ';', '\t', '|'];
/** Excel reads the delimiter from such a first line. */
const SEPARATOR_LINE = /^"?sep=([^"\r\n])"?[\r\n]/i;
/** That line, and the one that `Export-Csv` of PowerShell writes. */
const TOOL_LINE = /^(?:"?sep=|#TYPE )/i;
const MAX_ROWS_ABOVE_HEADER = 50;
const MAX_SHOWN_NAMES = 20;

export interface DialectOptions {
  readonly format: FileFormat;
  /** By default, it is `csv`, except that it is guessed if the delimiter is a tab. */
  readonly quoting?: Quoting | undefined;
}

export interface Header extends Table {
  /** `undefined` if only the rows can show it. */
  readonly quoting: Quoting | undefined;
  /** An export escapes formulas, and starts with a byte order mark. In other files, an apostrophe is data. */
  readonly escapesFormulas: boolean;
  readonly line: number;
  /** Whether the file has text above the header, such as a title. */
  readonly hasTitle: boolean;
  /** The position after the header's line break. */
  readonly end: number;
}

/** A row that has the key columns if the file has this dialect. */
interface Candidate {
  readonly dialect: Dialect;
  readonly row: Row;
  readonly line: number;
  readonly above: readonly Row[];
  readonly below: readonly Row[];
}

/**
 * @param sample the first whole lines of the file
 * @throws RumeurError `ARGUMENT_INVALID`
 */
export function findHeader(sample: string, keyNames: readonly string[], options: DialectOptions): Header {
  const escapesFormulas = sample.startsWith(BYTE_ORDER_MARK);
  const text = escapesFormulas ? sample.slice(1) : sample;
  const readNames = ({ fields }: Row): string[] => (escapesFormulas ? fields.map(unescapeFormula) : fields);
  const hasKeys = (row: Row): boolean => keyNames.every((name) => findColumn(readNames(row), name) >= 0);
  const readings = listDialects(text, options.format).map((dialect) => ({
    dialect,
    rows: splitRows(text, dialect, options.quoting),
  }));
  const candidates = readings.flatMap(({ dialect, rows }, index) => {
    const candidate = findCandidate(dialect, rows, hasKeys);
    // A single column is no sign of another delimiter. `--key a,b` would otherwise match the whole line `a,b`.
    const isPlausible = candidate && (index === 0 || candidate.row.fields.length > 1);
    return isPlausible ? [candidate] : [];
  });
  const [found] = candidates.toSorted((a, b) => a.line - b.line);
  if (!found) {
    const topRows = readings.flatMap(({ rows }) => rows.slice(0, MAX_ROWS_ABOVE_HEADER));
    throw createMissingColumnError(topRows, keyNames);
  }
  checkCandidate(found);
  const { dialect, row, line, above } = found;
  const names = readNames(row);
  const keyIndexes = keyNames.map((name) => findColumn(names, name));
  const storedNames = names.map((name, index) => keyNames[keyIndexes.indexOf(index)] ?? name);
  checkUnique(storedNames, line);
  const start = skipLines(text, line - 1, dialect);
  const end = row.text.endsWith(dialect.newline)
    ? skipLines(text, line - 1 + countOccurrences(row.text, dialect.newline), dialect)
    : text.length;
  const isPadded = text.slice(start, end) !== row.text;
  const isTabSeparated = dialect.delimiter === '\t';
  const usesQuotes = !isTabSeparated || findOpeningQuote(row.text) >= 0;
  return {
    ...dialect,
    // Programs that write TSV for Unix, including Rumeur 0.1.0, do not put quotes around spaces that are data.
    keepsSpaces: isTabSeparated && !isPadded && !row.text.endsWith('\r\n'),
    names: hasExtraDelimiter(found) ? [...storedNames, ''] : storedNames,
    keyIndexes,
    labels: toLabels(row.fields),
    quotesAllNames: quotesAllFields(row, dialect),
    quoting: options.quoting ?? (usesQuotes ? 'csv' : undefined),
    escapesFormulas,
    line,
    hasTitle: above.some((other) => !isEmptyRow(other) && !TOOL_LINE.test(other.text)),
    end: sample.length - text.length + end,
  };
}

/**
 * The key columns decide between the delimiters. The guess of Papa Parse counts fields instead, so it fails under a
 * title, and for a column of lists such as `a|b|c`.
 */
function listDialects(text: string, format: FileFormat): Dialect[] {
  const { linebreak } = Papa.parse(text, { delimiter: ',', preview: 1 }).meta;
  const newline = linebreak === '\r' ? '\r' : '\n';
  const declared = SEPARATOR_LINE.exec(text)?.slice(1) ?? [];
  const delimiters = new Set([...declared, format === 'tsv' ? '\t' : ',', ...DELIMITERS]);
  return [...delimiters].map((delimiter) => ({ delimiter, newline, keepsSpaces: false }));
}

function findCandidate(
  dialect: Dialect,
  rows: readonly Row[],
  hasKeys: (row: Row) => boolean,
): Candidate | undefined {
  const index = rows.slice(0, MAX_ROWS_ABOVE_HEADER + 1).findIndex((row) => !isEmptyRow(row) && hasKeys(row));
  const row = rows[index];
  if (!row) return undefined;
  const above = rows.slice(0, index);
  const line = above.reduce((sum, { text }) => sum + countOccurrences(text, dialect.newline), 1);
  return { dialect, row, line, above, below: rows.slice(index + 1) };
}

/** Prefers the exact name, because a file may have both `id` and `ID`. */
function findColumn(names: readonly string[], name: string): number {
  const index = names.indexOf(name);
  if (index >= 0) return index;
  // On macOS, an accent may be a character of its own.
  const label = toLabel(name).normalize();
  return names.findIndex((candidate) => toLabel(candidate).normalize() === label);
}

export const isEmptyRow = ({ fields, text, errors }: Row): boolean =>
  errors.length === 0 && (fields.every((field) => field === '') || text.trim() === '');

const listFilled = ({ fields }: Row): string[] => fields.filter((field) => field !== '');

function checkCandidate({ row, line, above }: Candidate): void {
  if (row.errors.length > 0) {
    throw new RumeurError('ARGUMENT_INVALID', `the header in line ${line} has a misplaced quote`, {
      hint: 'close each quote. If quotes are ordinary text, add --quoting none',
    });
  }
  // A title is narrower than its table. Under a full row, a cell such as "ID" may be a country's code.
  const width = listFilled(row).length;
  const rival = above.find((other) => !TOOL_LINE.test(other.text) && listFilled(other).length >= width);
  if (!rival) return;
  const message = `line ${line} has the key column, but a line above it looks like the header: ${formatNames(rival)}`;
  throw new RumeurError('ARGUMENT_INVALID', message, {
    hint: `pass one of these names to --key, or remove the lines above line ${line}`,
  });
}

function checkUnique(names: readonly string[], line: number): void {
  const seen = new Set<string>();
  for (const name of names) {
    if (name !== '' && seen.has(name)) {
      throw new RumeurError('ARGUMENT_INVALID', `the file has two columns ${JSON.stringify(name)}`, {
        hint: `give each column its own name in line ${line}`,
      });
    }
    seen.add(name);
  }
}

/** Some programs end each row with a delimiter, except the header. In only some rows, it is a mistake. */
function hasExtraDelimiter({ row, below }: Candidate): boolean {
  const rows = below.filter((other) => !isEmptyRow(other) && other.text !== row.text);
  const endsWithDelimiter = ({ fields }: Row): boolean =>
    fields.length === row.fields.length + 1 && fields.at(-1) === '';
  return rows.length > 0 && rows.every(endsWithDelimiter);
}

function skipLines(text: string, count: number, { newline }: Dialect): number {
  let position = 0;
  for (let i = 0; i < count; i++) position = text.indexOf(newline, position) + 1;
  return position;
}

function formatNames(row: Row): string {
  const names = listFilled(row);
  const shown = names.slice(0, MAX_SHOWN_NAMES).map((name) => JSON.stringify(shorten(name)));
  return shown.join(', ') + (names.length > shown.length ? ', …' : '');
}

/** The first of the widest rows is most likely the header. */
function createMissingColumnError(rows: readonly Row[], keyNames: readonly string[]): RumeurError {
  const [widest] = rows.toSorted((a, b) => listFilled(b).length - listFilled(a).length);
  if (!widest || isEmptyRow(widest)) {
    return new RumeurError('ARGUMENT_INVALID', 'the file starts with only empty lines', {
      hint: 'add a first line that names the columns',
    });
  }
  const isMissing = (name: string): boolean => findColumn(widest.fields, name) < 0;
  const missing = keyNames.find(isMissing) ?? '';
  const parts = missing.split(/[,+]/);
  const hint = parts.some(isMissing)
    ? `a line must name the columns, in UTF-8 or the --encoding. Found: ${formatNames(widest)}`
    : `for a key of several columns, pass ${parts.map((part) => `--key ${quoteArgument(part.trim())}`).join(' ')}`;
  return new RumeurError('ARGUMENT_INVALID', `the file has no column ${JSON.stringify(missing)}`, { hint });
}

/**
 * Recognizes the header of a further file that was appended to the first.
 * @throws RumeurError `ARGUMENT_INVALID` if it has other columns
 */
export function repeatsHeader(row: Row, line: number, header: Header): boolean {
  const { fields, text } = row;
  const hasKeyColumns = (): boolean =>
    header.keyIndexes.every((index) => toLabels(fields).includes(header.labels[index] ?? ''));
  const startsFile = text.startsWith(BYTE_ORDER_MARK) && hasKeyColumns();
  if (!startsFile && !listsNames(fields, header)) return false;
  // This is how an export writes a record whose values are the names.
  if (quotesAllFields(row, header) && !header.quotesAllNames) return false;
  if (toLabels(fields).join() === header.labels.join()) return true;
  throw new RumeurError(
    'ARGUMENT_INVALID',
    `line ${line} starts a table with other columns: ${formatNames(row)}`,
    {
      hint: 'import each table from its own file',
    },
  );
}

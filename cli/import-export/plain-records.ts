/** Formats the values of a bucket as the plain records that `import --key` reads. */
import Papa from 'papaparse';
import { listProperties } from '../../src/model/base/json-text.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { addBucketField, listBucketColumns } from './bucket-field.ts';
import { formatTsvField, type Header, looksMerged, parseHeader, quoteAllFields } from './csv-dialect.ts';
import type { ValueFormatter } from './export-pages.ts';
import { type FileFormat, isTabular } from './files.ts';
import { addKeyField, type KeyField, readKey } from './key-field.ts';
import { removeLineBreaks } from './record-format.ts';

interface RecordFile {
  readonly format: FileFormat;
  readonly keyField: KeyField;
  /** Whether each record has a field with its bucket. */
  readonly namesBuckets: boolean;
  /** Called once if the format changes a value. */
  readonly warn: (text: string) => void;
}

const NO_BRACKETS = { start: '', separator: '', end: '', emptyEnd: '' };
const ARRAY_BRACKETS = { start: '[', separator: ',', end: '\n]\n', emptyEnd: ']\n' };

export function createRecordFormatter(file: RecordFile): ValueFormatter {
  if (isTabular(file.format)) return createCsvFormatter(file);
  const isArray = file.format === 'json';
  return {
    ...(isArray ? ARRAY_BRACKETS : NO_BRACKETS),
    format(key, value, bucket) {
      const line = removeLineBreaks(toFileRecord(file, key, value, bucket));
      return isArray ? `\n${line}` : `${line}\n`;
    },
  };
}

const formatCsvRow = (cells: readonly string[]): string => `${Papa.unparse([cells])}\n`;
const formatTsvRow = (cells: readonly string[]): string => `${cells.map(formatTsvField).join('\t')}\n`;

function createCsvFormatter(file: RecordFile): ValueFormatter {
  const { format, keyField, namesBuckets, warn } = file;
  const formatRow = format === 'tsv' ? formatTsvRow : formatCsvRow;
  /** The first record determines the columns. */
  let columns: string[] | undefined;
  /** The first line, as `import` will read it. */
  let header: Header | undefined;
  let hasWarned = false;

  function formatCell(key: string, json = ''): string {
    const text = json.trim();
    if (text.startsWith('"')) return JSON.parse(text) as string;
    if (!hasWarned) {
      warn(
        `CSV stores only strings, so numbers, objects and missing fields become text, for example in the key ${JSON.stringify(key)}`,
      );
    }
    hasWarned = true;
    return text;
  }

  return {
    ...NO_BRACKETS,
    emptyEnd: formatRow([...listBucketColumns(namesBuckets), keyField.name]),
    format(key, value, bucket) {
      const fields = new Map(listProperties(toFileRecord(file, key, value, bucket)));
      checkKeyColumn(key, fields.get(keyField.name));
      const firstLine = columns ? '' : formatRow([...fields.keys()]);
      columns ??= [...fields.keys()];
      checkColumns(key, fields.keys(), columns);
      header ??= parseHeader(firstLine, keyField.name, { format });
      const cells = columns.map((name) => formatCell(key, fields.get(name)));
      const text = formatRow(cells);
      const isAmbiguous = looksMerged({ fields: cells, text, errors: [] }, header);
      return firstLine + (isAmbiguous ? `${quoteAllFields(cells, header)}\n` : text);
    },
  };
}

function toFileRecord(
  { keyField, namesBuckets }: RecordFile,
  key: string,
  value: string,
  bucket: string,
): string {
  const record = addKeyField(key, value, keyField);
  checkKeyField(key, record, keyField);
  return addBucketField(key, record, namesBuckets ? bucket : undefined);
}

/** Throws `VALUE_INVALID` unless the value contains its key, because the file stores only values. */
function checkKeyField(key: string, value: string, keyField: KeyField): void {
  if (readKey(value, keyField) === key) return;
  const message = `the value of ${JSON.stringify(key)} does not have its key in the field ${JSON.stringify(keyField.name)}`;
  throw new RumeurError('VALUE_INVALID', message, {
    hint: 'pass the --prefix of the import, or a field that no record has. Or export to an .ndjson file without --key',
  });
}

/** Throws `VALUE_INVALID` unless the key is a whole cell, because `import` would not find it otherwise. */
function checkKeyColumn(key: string, json: string | undefined): void {
  if (json !== undefined && !json.trim().startsWith('{')) return;
  const message = `the value of ${JSON.stringify(key)} has its key in a nested field, which cannot be a column`;
  throw new RumeurError('VALUE_INVALID', message, { hint: 'export to a .json file instead' });
}

/** @throws RumeurError `VALUE_INVALID` if a field has no column */
function checkColumns(key: string, fieldNames: Iterable<string>, columns: readonly string[]): void {
  const extra = [...fieldNames].find((name) => !columns.includes(name));
  if (extra === undefined) return;
  const message = `the value of ${JSON.stringify(key)} has the field ${JSON.stringify(extra)}, which the first record lacks`;
  throw new RumeurError('VALUE_INVALID', message, { hint: 'export to a .json file instead' });
}

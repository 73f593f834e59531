/** Formats records as CSV or TSV that a spreadsheet shows as it is, and that `import --key` reads back. */
import { RumeurError } from '../../src/model/base/errors.ts';
import { getPropertyText, listProperties, readString } from '../../src/model/base/json-text.ts';
import { formatNumber } from '../../src/reporting/format.ts';
import { PageFile } from '../bulk-load/page-file.ts';
import { listBucketColumns } from './bucket-field.ts';
import { formatFields, formatRow } from './csv-dialect.ts';
import { findHeader } from './csv-header.ts';
import { type CellType, formatType, formatTypesColumn, isTypesColumn } from './csv-types.ts';
import type { ExportPage, PlainValue } from './export-pages.ts';
import { escapeFormula } from './formula-escape.ts';
import { type RecordFile, toFileRecord } from './plain-records.ts';
import { BYTE_ORDER_MARK } from './text.ts';

/** The width of a sheet in Excel and LibreOffice. */
const MAX_COLUMNS = 16_384;
const JSON_HINT = 'export to a .json file instead';

/** The exceptions to the types, and the cells by column. A field that the record lacks is `null` or beyond the end. */
type SpooledRow = [exceptions: string, cells: (string | null)[]];

/**
 * Yields the text of the file. The last record may add a column, so the rows wait in a temporary file.
 * @throws RumeurError `VALUE_INVALID`, `DISK_FAILED`
 */
export async function* formatCsvPages(
  pages: AsyncIterable<readonly PlainValue[]>,
  file: RecordFile,
): AsyncGenerator<ExportPage> {
  const columns = new Columns(file);
  const spool = new PageFile<SpooledRow>();
  try {
    for await (const values of pages) {
      spool.append(values.map((value) => columns.toRow(value)));
      yield { keys: values.length, text: '' };
    }
    const { format, keyField } = file;
    const names = columns.listNames();
    // Without the mark, Excel reads the file in a legacy encoding.
    const firstLine = BYTE_ORDER_MARK + formatFields(names.map(escapeFormula), format === 'tsv' ? '\t' : ',');
    const header = findHeader(firstLine, keyField.names, { format });
    yield { keys: 0, text: firstLine };
    for (const page of spool.read()) {
      const rows = page.map((row) => formatRow(columns.listCells(row), header));
      yield { keys: 0, text: rows.join('') };
    }
  } finally {
    spool.close();
  }
}

interface Column {
  readonly index: number;
  /** That of its first cell. */
  readonly type: CellType;
}

/** Gives each field a column, in the order of first appearance. */
class Columns {
  readonly #file: RecordFile;
  readonly #byName = new Map<string, Column>();
  #hasOnlyText = true;
  #fewestFields = Infinity;

  constructor(file: RecordFile) {
    this.#file = file;
  }

  /** Without types, every cell returns as a string, except an empty one in a column without a name. */
  get #needsTypes(): boolean {
    return !this.#hasOnlyText || this.#fewestFields < this.#byName.size || this.#byName.has('');
  }

  listNames(): string[] {
    const { keyField, namesBuckets } = this.#file;
    if (this.#byName.size === 0) return [...listBucketColumns(namesBuckets), ...keyField.names];
    const names = [...this.#byName.keys()];
    if (!this.#needsTypes) return names;
    const typed = [...this.#byName].filter(([, { type }]) => type !== 'text');
    return [...names, formatTypesColumn(typed.map(([name, { type }]) => formatType(name, type)))];
  }

  /** Call it after the last `toRow`. */
  listCells([exceptions, cells]: SpooledRow): string[] {
    const filled: string[] = [];
    for (let i = 0; i < this.#byName.size; i++) filled.push(cells[i] ?? '');
    if (this.#needsTypes) filled.push(exceptions);
    return filled;
  }

  toRow(value: PlainValue): SpooledRow {
    const { key } = value;
    const keyNames = this.#file.keyField.names;
    const record = toFileRecord(this.#file, value);
    const fields = new Map(listProperties(record));
    for (const name of keyNames) checkKeyColumn(key, fields.get(name));
    const isAdded = (name: string): boolean => getPropertyText(value.json, name) === undefined;
    const addedNames = record === value.json ? [] : keyNames.filter(isAdded);
    this.#fewestFields = Math.min(this.#fewestFields, fields.size);
    const cells: (string | null)[] = [];
    const exceptions: string[] = [];
    for (const [name, paddedJson] of fields) {
      const json = paddedJson.trim();
      const text = readText(json);
      const valueType = text === undefined ? 'json' : 'text';
      const type = addedNames.includes(name) ? 'key' : valueType;
      const column = this.#byName.get(name) ?? this.#addColumn(key, name, type);
      cells[column.index] = text === undefined ? json : escapeFormula(text);
      if (type !== 'text') this.#hasOnlyText = false;
      if (type !== column.type || text === '') exceptions.push(formatType(name, type));
    }
    return [escapeFormula(exceptions.join(' ')), cells];
  }

  #addColumn(key: string, name: string, type: CellType): Column {
    if (isTypesColumn(name)) {
      const message = `the value of ${JSON.stringify(key)} has the field ${JSON.stringify(name)}, which this format reserves`;
      throw new RumeurError('VALUE_INVALID', message, { hint: JSON_HINT });
    }
    if (this.#byName.size >= MAX_COLUMNS) {
      const message = `the records up to ${JSON.stringify(key)} have more than ${formatNumber(MAX_COLUMNS)} different fields`;
      throw new RumeurError('VALUE_INVALID', message, { hint: JSON_HINT });
    }
    return this.#byName.getOrInsert(name, { index: this.#byName.size, type });
  }
}

/** Returns `undefined` unless the value is a string that UTF-8 can encode. */
function readText(json: string): string | undefined {
  if (!json.startsWith('"')) return undefined;
  const text = readString(json, 0);
  return text.isWellFormed() ? text : undefined;
}

/** Throws `VALUE_INVALID` unless the key is a whole cell, because `import` would not find it otherwise. */
function checkKeyColumn(key: string, json: string | undefined): void {
  if (json !== undefined && !json.trim().startsWith('{')) return;
  const message = `the value of ${JSON.stringify(key)} has its key in a nested field, which cannot be a column`;
  throw new RumeurError('VALUE_INVALID', message, { hint: JSON_HINT });
}

/** Formats records as CSV or TSV that a spreadsheet shows as it is, and that `import --key` reads back. */
import { RumeurError } from '../../src/model/base/errors.ts';
import { listProperties } from '../../src/model/base/json-text.ts';
import { formatNumber } from '../../src/reporting/format.ts';
import { PageFile } from '../bulk-load/page-file.ts';
import { listBucketColumns } from './bucket-field.ts';
import { formatFields, formatRow } from './csv-dialect.ts';
import { findHeader } from './csv-header.ts';
import type { ExportPage, PlainValue } from './export-pages.ts';
import { escapeFormula } from './formula-escape.ts';
import { type RecordFile, toFileRecord } from './plain-records.ts';
import { BYTE_ORDER_MARK } from './text.ts';

/** The width of a sheet in Excel and LibreOffice. */
const MAX_COLUMNS = 16_384;
const JSON_HINT = 'export to a .json file instead';

/** The cells of a record by column. A field that the record lacks is `null` or beyond the end. */
type Cells = (string | null)[];

/**
 * Yields the text of the file. The last record may add a column, so the rows wait in a temporary file.
 * @param warn called once if the format changes a value
 * @throws RumeurError `VALUE_INVALID`, `DISK_FAILED`
 */
export async function* formatCsvPages(
  pages: AsyncIterable<readonly PlainValue[]>,
  file: RecordFile,
  warn: (text: string) => void,
): AsyncGenerator<ExportPage> {
  const columns = new Columns(file, warn);
  const spool = new PageFile<Cells>();
  try {
    for await (const values of pages) {
      spool.append(values.map((value) => columns.toCells(value)));
      yield { keys: values.length, text: '' };
    }
    const { format, keyField } = file;
    const names = columns.listNames();
    // Without the mark, Excel reads the file in a legacy encoding.
    const firstLine = BYTE_ORDER_MARK + formatFields(names.map(escapeFormula), format === 'tsv' ? '\t' : ',');
    const header = findHeader(firstLine, keyField.names, { format });
    yield { keys: 0, text: firstLine };
    for (const page of spool.read()) {
      const rows = page.map((cells) =>
        formatRow(
          names.map((_, i) => cells[i] ?? ''),
          header,
        ),
      );
      yield { keys: 0, text: rows.join('') };
    }
  } finally {
    spool.close();
  }
}

/** Gives each field a column, in the order of first appearance. */
class Columns {
  readonly #file: RecordFile;
  readonly #warn: (text: string) => void;
  readonly #indexes = new Map<string, number>();
  #hasWarned = false;

  constructor(file: RecordFile, warn: (text: string) => void) {
    this.#file = file;
    this.#warn = warn;
  }

  listNames(): string[] {
    const { keyField, namesBuckets } = this.#file;
    if (this.#indexes.size > 0) return [...this.#indexes.keys()];
    return [...listBucketColumns(namesBuckets), ...keyField.names];
  }

  toCells(value: PlainValue): Cells {
    const { key } = value;
    const fields = new Map(listProperties(toFileRecord(this.#file, value)));
    for (const name of this.#file.keyField.names) checkKeyColumn(key, fields.get(name));
    const formerWidth = this.#indexes.size;
    const cells: Cells = [];
    for (const [name, json] of fields) cells[this.#getIndex(key, name)] = this.#toCell(key, json.trim());
    const hasOtherFields = fields.size !== formerWidth || this.#indexes.size !== formerWidth;
    if (formerWidth > 0 && hasOtherFields) this.#warnOfText(key);
    return cells;
  }

  #getIndex(key: string, name: string): number {
    const index = this.#indexes.getOrInsert(name, this.#indexes.size);
    if (index < MAX_COLUMNS) return index;
    const message = `the records up to ${JSON.stringify(key)} have more than ${formatNumber(MAX_COLUMNS)} different fields`;
    throw new RumeurError('VALUE_INVALID', message, { hint: JSON_HINT });
  }

  #toCell(key: string, json: string): string {
    if (json.startsWith('"')) return escapeFormula(JSON.parse(json) as string);
    this.#warnOfText(key);
    return json;
  }

  #warnOfText(key: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#warn(
      `CSV stores only strings, so numbers, objects and missing fields become text, for example in the key ${JSON.stringify(key)}`,
    );
  }
}

/** Throws `VALUE_INVALID` unless the key is a whole cell, because `import` would not find it otherwise. */
function checkKeyColumn(key: string, json: string | undefined): void {
  if (json !== undefined && !json.trim().startsWith('{')) return;
  const message = `the value of ${JSON.stringify(key)} has its key in a nested field, which cannot be a column`;
  throw new RumeurError('VALUE_INVALID', message, { hint: JSON_HINT });
}

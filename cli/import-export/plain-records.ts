/** Formats the values of a bucket as the plain records that `import --key` reads. */
import { RumeurError } from '../../src/model/base/errors.ts';
import { addBucketField } from './bucket-field.ts';
import type { PlainValue, ValueFormatter } from './export-pages.ts';
import type { FileFormat } from './files.ts';
import { addKeyField, describeKeyField, type KeyField, readKey } from './key-field.ts';
import { removeLineBreaks } from './record-format.ts';

export interface RecordFile {
  readonly format: FileFormat;
  readonly keyField: KeyField;
  /** Whether each record has a field with its bucket. */
  readonly namesBuckets: boolean;
}

const NO_BRACKETS = { start: '', separator: '', end: '', emptyEnd: '' };
const ARRAY_BRACKETS = { start: '[', separator: ',', end: '\n]\n', emptyEnd: ']\n' };

/** For JSON and NDJSON. */
export function createRecordFormatter(file: RecordFile): ValueFormatter {
  const isArray = file.format === 'json';
  return {
    ...(isArray ? ARRAY_BRACKETS : NO_BRACKETS),
    format(value) {
      const line = removeLineBreaks(toFileRecord(file, value));
      return isArray ? `\n${line}` : `${line}\n`;
    },
  };
}

/** Returns the JSON text of a value, with its key and its bucket. @throws RumeurError `VALUE_INVALID` */
export function toFileRecord(
  { keyField, namesBuckets }: RecordFile,
  { key, json, bucket }: PlainValue,
): string {
  const record = readKey(json, keyField) === key ? json : completeKey(key, json, keyField);
  return addBucketField(key, record, namesBuckets ? bucket : undefined);
}

/** @throws RumeurError `VALUE_INVALID` unless the result contains its key, because the file stores only values */
function completeKey(key: string, json: string, keyField: KeyField): string {
  if (!json.startsWith('{')) {
    throw new RumeurError(
      'VALUE_INVALID',
      `the value of ${JSON.stringify(key)} is no object, so it has no fields`,
      {
        hint: 'select the records with --prefix, or export to an .ndjson file without --key',
      },
    );
  }
  const record = addKeyField(key, json, keyField);
  if (readKey(record, keyField) === key) return record;
  const message = `the value of ${JSON.stringify(key)} does not have its key in ${describeKeyField(keyField)}`;
  throw new RumeurError('VALUE_INVALID', message, {
    hint: 'pass the --prefix of the import, or a field that no record has. Or export to an .ndjson file without --key',
  });
}

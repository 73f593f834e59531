/** A file of plain records from several buckets names the bucket of each record in an extra field or column. */
import { RumeurError } from '../../src/model/base/errors.ts';
import { getPropertyText } from '../../src/model/base/json-text.ts';
import { changeFields } from '../../src/model/base/change-fields.ts';
import type { ImportRecord } from './record-format.ts';

const BUCKET_FIELD = 'rumeurBucket';

const findBucketField = (json: string): string | undefined =>
  json.includes(BUCKET_FIELD) ? getPropertyText(json, BUCKET_FIELD)?.trim() : undefined;

/**
 * Returns a value as the file has it.
 * @param value the JSON text of an object with at least one field
 * @param bucket `undefined` if the file has only one bucket
 * @throws RumeurError `VALUE_INVALID` if the value has that field, because `import` would remove it
 */
export function addBucketField(key: string, value: string, bucket: string | undefined): string {
  if (findBucketField(value) !== undefined) {
    const message = `the value of ${JSON.stringify(key)} has the field "${BUCKET_FIELD}", which this format reserves`;
    throw new RumeurError('VALUE_INVALID', message, { hint: 'export to an .ndjson file without --key' });
  }
  if (bucket === undefined) return value;
  return `{"${BUCKET_FIELD}":${JSON.stringify(bucket)},${value.trimStart().slice(1)}`;
}

/** The inverse of `addBucketField`. @param value the JSON text of an object */
export function takeBucketField(key: string, value: string): Pick<ImportRecord, 'bucket' | 'key' | 'value'> {
  const field = findBucketField(value);
  if (!field?.startsWith('"')) return { key, value };
  const bucket = JSON.parse(field) as string;
  return { bucket, key, value: changeFields({ key, patch: [[BUCKET_FIELD, null]] }, value) };
}

/** The columns that a file without records has before that of the key. */
export const listBucketColumns = (namesBuckets: boolean): string[] => (namesBuckets ? [BUCKET_FIELD] : []);

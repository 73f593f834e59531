/**
 * Compares the rows of the PostgreSQL sink with their records.
 *
 * Do not merge this code with the writer's: a conversion that both use would hide its own bugs. The writer cuts
 * each field out of the JSON text, and converts whole rows with `jsonb_to_record`. This module parses the text,
 * and compares one scalar at a time. The two share only the catalog's description of the columns.
 */
import { randomUUID } from 'node:crypto';
import type { RecordKey, SinkRecord } from '../../contract/connectors/sink.ts';
import type { PostgresSinkOptions } from '../../contract/connectors/sink-options.ts';
import { type PostgresColumn, quote, SELECT_COLUMNS } from './postgres-columns.ts';
import type { PostgresQuery } from './postgres-timed-query.ts';

/** Matches an escape sequence, a quote or a number in JSON text. */
const ESCAPE_QUOTE_OR_NUMBER = /\\.|"|-?\d[\d.eE+-]*/g;
/** PostgreSQL stores times in microseconds. */
const MAX_FRACTION_DIGITS = 6;
const MAX_ARRAY_DIMENSIONS = 6;

/** Each function returns a subset of the keys of its records. */
interface RowVerifier {
  findPresent(records: readonly RecordKey[]): Promise<RecordKey[]>;
  /** Rejects with PostgreSQL's error if a field is not a valid value of its column. */
  findEqual(records: readonly SinkRecord[]): Promise<RecordKey[]>;
}

/** Returns a verifier for the current shape of the table. @param target the quoted name of the table */
export async function createPostgresRowVerifier(
  query: PostgresQuery,
  target: string,
  { columns: names }: PostgresSinkOptions,
): Promise<RowVerifier> {
  const columns = await query<PostgresColumn>(SELECT_COLUMNS, [target]);
  const conditions = columns
    .map((column) => matchColumn(column, names))
    .filter((condition) => condition !== undefined);
  const selectPresent = `SELECT bucket, key FROM ${target}
    WHERE (bucket, key) IN (SELECT * FROM unnest($1::text[], $2::text[]))`;
  const selectEqual = `SELECT bucket, key
    FROM unnest($1::text[], $2::text[], $3::jsonb[], $4::bytea[], $5::numeric[])
      AS source (bucket, key, value, bytes, expiry)
    JOIN ${target} AS stored USING (bucket, key) WHERE ${conditions.join(' AND ')}`;
  return {
    findPresent(records) {
      // No row can have a key with a NUL character.
      const storable = records.filter(({ key }) => !key.includes('\0'));
      const buckets = storable.map(({ bucket }) => bucket);
      const keys = storable.map(({ key }) => key);
      return query(selectPresent, [buckets, keys]);
    },
    findEqual(records) {
      const buckets = records.map(({ bucket }) => bucket);
      const keys = records.map(({ key }) => key);
      const values = records.map(({ json }) => {
        if (!names) return json;
        return pickFields(json ?? 'null', names);
      });
      const bytes = records.map(({ value }) => (ArrayBuffer.isView(value) ? value : undefined));
      const expiries = records.map(({ expiresAt }) => expiresAt);
      return query(selectEqual, [buckets, keys, values, bytes, expiries]);
    },
  };
}

/**
 * Removes the fields that are not listed, which may be confidential or invalid in PostgreSQL. Returns
 * `undefined` if the value is not an object.
 */
function pickFields(json: string, names: readonly string[]): string | undefined {
  // Each number passes through `JSON.parse` as a marked string, and so keeps its digits.
  const mark = randomUUID();
  let isInString = false;
  const marked = json.replace(ESCAPE_QUOTE_OR_NUMBER, (token) => {
    const isQuote = token === '"';
    if (isQuote) isInString = !isInString;
    const isNumber = !isQuote && !isInString;
    return isNumber ? `"${mark}${token}"` : token;
  });
  const value: unknown = JSON.parse(marked);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  const fields = Object.entries(value).filter(([name]) => names.includes(name));
  const picked = JSON.stringify(Object.fromEntries(fields));
  const markedNumber = new RegExp(`"${mark}(.+?)"`, 'g');
  return picked.replace(markedNumber, '$1');
}

/** Returns the condition that a column has the right content, or `undefined` if any content is right. */
function matchColumn(column: PostgresColumn, names: readonly string[] | undefined): string | undefined {
  const { name, baseType } = column;
  // The options allow only word characters in these names.
  if (names?.includes(name)) {
    const field = `(source.value -> '${name}')`;
    return `source.value IS NOT NULL AND ${matchField(column, field)}`;
  }
  if (!names && name === 'value') return matchField(column, 'source.value');
  if (!names && name === 'bytes') return 'stored.bytes::bytea IS NOT DISTINCT FROM source.bytes';
  if (name !== 'expires_at') return undefined;
  const time = baseType.startsWith('timestamp') ? 'stored.expires_at' : 'stored.expires_at::timestamptz';
  return `round(1000 * extract(epoch FROM ${time})) IS NOT DISTINCT FROM source.expiry`;
}

/** Here and below, `field` is a `jsonb` expression, and `stored` is an expression of the column's type. */
function matchField({ name, baseType, isArray, isComposite }: PostgresColumn, field: string): string {
  const stored = `stored.${quote(name)}`;
  if (isComposite) return matchNullOr(stored, field, matchComposite(stored, field));
  if (isArray) return matchNullOr(stored, field, matchArray(baseType, stored, field));
  return matchNullOr(stored, field, matchScalar(baseType, stored, field));
}

/** `IS NULL` would also accept a composite value whose attributes are all `NULL`. */
const matchNullOr = (stored: string, field: string, condition: string): string =>
  `CASE WHEN nullif(${field}, 'null') IS NULL THEN num_nulls(${stored}) = 1 ELSE ${condition} END`;

/** The row has each property of the field, and its other attributes are `NULL`. */
const matchComposite = (stored: string, field: string): string =>
  `${field} <@ to_jsonb(${stored}) AND jsonb_strip_nulls(to_jsonb(${stored})) = jsonb_strip_nulls(${field})`;

function matchArray(type: string, stored: string, field: string): string {
  // A string holds an array literal. Its items are plain text, except that boxes have their own separator.
  const itemType = ['json', 'jsonb', 'box'].includes(type) ? type : 'text';
  const array = `(CASE jsonb_typeof(${field})
    WHEN 'string' THEN to_jsonb((${field} #>> '{}')::${itemType}[]) ELSE ${field} END)`;
  const listItemsAt = (depth: string): string =>
    `jsonb_array_elements(jsonb_path_query_array(${array}, ('strict $' || repeat('[*]', ${depth}))::jsonpath))`;
  const wrongLengths = `SELECT FROM generate_series(1, ${MAX_ARRAY_DIMENSIONS}) AS dimensions (dimension)
    WHERE CASE WHEN dimension <= array_ndims(${stored}) THEN array_length(${stored}, dimension) <> ANY (
      SELECT jsonb_array_length(part) FROM ${listItemsAt('dimension - 1')} AS parts (part)) END`;
  const isSameItem = matchNullOr('actual', 'expected', matchScalar(type, 'actual', 'expected'));
  const expectedItems = listItemsAt(`array_ndims(${stored})`);
  const wrongItems = `SELECT
    FROM ROWS FROM (unnest(${stored}), ${expectedItems}) AS items (actual, expected)
    WHERE (${isSameItem}) IS NOT TRUE`;
  return `CASE WHEN cardinality(${stored}) > 0 THEN NOT EXISTS (${wrongLengths}) AND NOT EXISTS (${wrongItems})
    ELSE to_jsonb(${stored}) = ${array} END`;
}

/** It never casts the field to a type that rounds or truncates, unless it also checks what the cast drops. */
function matchScalar(type: string, stored: string, field: string): string {
  const text = `(${field} #>> '{}')`;
  switch (type) {
    case 'json':
    case 'jsonb':
      return `${stored}::jsonb = ${field}`;
    case 'smallint':
    case 'integer':
    case 'bigint':
    case 'numeric':
    case 'money':
      return `${stored}::numeric = ${text}::numeric`;
    case 'real':
    case 'double precision':
      // Only the text of a float has all its digits.
      return `${stored}::text::numeric = ${text}::numeric`;
    case 'name':
    case '"char"':
    case 'bpchar':
      return `${stored}::text COLLATE "C" = ${text}`;
    case 'date':
    case 'timestamp without time zone':
      return `${stored} = ${text}::timestamp AND ${fitsMicroseconds(text)} AND ${hasNoOffset(text, 'timestamp')}`;
    case 'time without time zone':
      return `${stored} = ${text}::time AND ${fitsTimeOfDay(text)} AND ${hasNoOffset(text, 'time')}`;
    case 'time with time zone':
      return `${stored} = ${text}::timetz AND ${fitsTimeOfDay(text)}`;
    case 'timestamp with time zone':
    case 'interval':
      return `${stored}::text = ${text}::${type}::text AND ${fitsMicroseconds(text)}`;
    default:
      // A type can have several spellings of one value, and no equality operator.
      return `${stored}::text COLLATE "C" = ${text}::${type}::text`;
  }
}

/** Counts the digits of the fraction of a second, without trailing zeros. */
const fitsMicroseconds = (text: string): string =>
  `coalesce(length(substring(${text} FROM '[.]([0-9]*[1-9])')), 0) <= ${MAX_FRACTION_DIGITS}`;

/** A date would put two separators before the first colon. */
const fitsTimeOfDay = (text: string): string =>
  `${fitsMicroseconds(text)} AND split_part(${text}, ':', 1) !~ '[-/].+[-/]'`;

/** Returns the condition that a time is in UTC or has no zone, so that a type without zones loses nothing. */
function hasNoOffset(text: string, type: 'time' | 'timestamp'): string {
  const local = `${text}::${type}`;
  const zoned = `${text}::${type}tz`;
  const isUtc = `(${zoned} AT TIME ZONE 'UTC')::${type} = ${local}`;
  // PostgreSQL reads a time without a zone in the zone of the session.
  const hasNoZone = `${zoned} = ${local}::${type}tz AND ${text} !~ ':.*[+-]'`;
  return `(${isUtc} OR ${hasNoZone})`;
}

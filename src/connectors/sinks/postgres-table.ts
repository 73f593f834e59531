/** The tables of the PostgreSQL sink: their shape, the statements for them, and the row of a record. */
import { isByteArray } from '../../model/base/stored-value.ts';
import { getPropertyText } from '../../model/base/json-text.ts';
import { toHex } from '../../model/base/bytes.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { stringifyWith } from '../exact-values.ts';
import type { SinkRecord } from '../../contract/connectors/sink.ts';
import type { PostgresSinkOptions } from '../../contract/connectors/sink-options.ts';
import {
  buildFitCheck,
  canChangeValue,
  type PostgresColumn,
  quote,
  SELECT_COLUMNS,
  selectShape,
  toWideType,
} from './postgres-columns.ts';
import type { PostgresQuery } from './postgres-timed-query.ts';

const OPTIONAL_COLUMNS = ['version', 'expires_at'];

/** Returns the quoted names of the target table, and of the checkpoint table in the same schema. */
function quoteTables(table: string): { target: string; checkpoints: string } {
  const parts = table.split('.').map(quote);
  const schema = parts.slice(0, -1);
  return { target: parts.join('.'), checkpoints: [...schema, 'rumeur_checkpoints'].join('.') };
}

/** Creates the missing tables. It checks first, because `IF NOT EXISTS` needs the right to create. */
export async function createTables(
  query: PostgresQuery,
  { table, columns }: PostgresSinkOptions,
): Promise<void> {
  const create = async (name: string, definition: string): Promise<void> => {
    const missing = await query('SELECT WHERE to_regclass($1) IS NULL', [name]);
    if (missing.length > 0) await query(`CREATE TABLE IF NOT EXISTS ${name} (${definition})`);
  };
  const { target, checkpoints } = quoteTables(table);
  // A regclass identifies the table itself, so a table that is dropped and created again has no checkpoint.
  await create(
    checkpoints,
    `target regclass, connector text, scope text NOT NULL, token bigint NOT NULL, session uuid NOT NULL,
     checkpoint text, PRIMARY KEY (target, connector)`,
  );
  if (columns) return;
  await create(
    target,
    `bucket text, key text, value jsonb, bytes bytea, version text, expires_at timestamptz,
     PRIMARY KEY (bucket, key)`,
  );
}

/** Returns the columns that the sink writes. @throws `TARGET_INVALID` */
async function readColumns(
  query: PostgresQuery,
  { table, columns = ['value', 'bytes'] }: PostgresSinkOptions,
): Promise<PostgresColumn[]> {
  const rows = await query<PostgresColumn>(SELECT_COLUMNS, [quoteTables(table).target]);
  const needed = ['bucket', 'key', ...columns];
  const written = rows.filter(({ name }) => needed.includes(name) || OPTIONAL_COLUMNS.includes(name));
  const types = new Map(written.map(({ name, type }) => [name, type]));
  const missing = needed.filter((name) => !types.has(name));
  const problems: string[] = [];
  if (missing.length > 0) problems.push(`it has no column ${missing.map(quote).join(', ')}`);
  for (const name of ['bucket', 'key']) {
    const type = types.get(name);
    if (type !== undefined && type !== 'text') problems.push(`the column "${name}" must have the type text`);
  }
  for (const { name, isRequired } of rows) {
    if (isRequired && !types.has(name)) {
      problems.push(`the column "${name}" needs a default, because the connector does not write it`);
    }
  }
  if (problems.length === 0) return written;
  const message = `the table "${table}" has the wrong shape: ${problems.join('; ')}`;
  throw new RumeurError('TARGET_INVALID', message, {
    hint: 'alter the table, or list its columns in "to.columns"; see docs/guides/connectors.md',
  });
}

export type PostgresStatements = Record<'target' | 'shape' | 'fence' | 'write' | 'scan', string>;

/** Returns the statements for the current shape of the table. @throws `TARGET_INVALID` */
export async function readStatements(
  query: PostgresQuery,
  options: PostgresSinkOptions,
): Promise<PostgresStatements> {
  const { target, checkpoints } = quoteTables(options.table);
  const columns = await readColumns(query, options);
  const fieldNames = options.columns ?? ['value'];
  const fields = columns.filter(({ name }) => fieldNames.includes(name));
  return {
    target,
    shape: columns[0]?.shape ?? '',
    // Within a scope ($3), the token ($4) must not decrease. Another scope needs a takeover ($6), which discards
    // the checkpoint.
    fence: `INSERT INTO ${checkpoints} AS stored (target, connector, scope, token, session)
      VALUES ($1::regclass, $2, $3, $4, $5) ON CONFLICT (target, connector) DO UPDATE
      SET scope = $3, token = $4, session = $5,
        checkpoint = CASE WHEN stored.scope = $3 THEN stored.checkpoint END
      WHERE CASE WHEN stored.scope = $3 THEN stored.token <= $4 ELSE $6 END RETURNING checkpoint`,
    write: buildWrite(options.table, columns, fields),
    scan: `SELECT bucket, key FROM ${target} WHERE (bucket, key) > ($1, $2) ORDER BY bucket, key LIMIT 1000`,
  };
}

function joinWideRow(columns: readonly PostgresColumn[]): string {
  const definitions = columns.map((column) => `${quote(column.name)} ${toWideType(column)}`);
  return `CROSS JOIN jsonb_to_record(source.fields) AS wide (${definitions.join()})`;
}

/**
 * The statement writes nothing if the runner is fenced, if the table has another shape than `$7`, or if a column
 * would change a field. It holds a lock on the table, so the shape cannot change after the check.
 *
 * Its parameters are the rows ($1), the buckets and keys to delete ($2, $3), the checkpoint ($4), the table ($5),
 * the id of the connection ($6) and the expected shape ($7).
 */
function buildWrite(
  table: string,
  columns: readonly PostgresColumn[],
  fields: readonly PostgresColumn[],
): string {
  const { target, checkpoints } = quoteTables(table);
  const names = columns.map(({ name }) => quote(name));
  const updates = columns
    .filter(({ name }) => name !== 'bucket' && name !== 'key')
    .map(({ name }) => `${quote(name)} = excluded.${quote(name)}`);
  // PostgreSQL would parse one `json` array three times, and it limits one `jsonb` array to 256 MiB.
  const rows = `(SELECT line::jsonb FROM unnest(string_to_array($1, chr(10))) AS line) AS source (fields)
    ${joinWideRow(columns)}`;
  // The insert reads `deleted`, so that the deletes run first and release their unique values.
  return `WITH misfit (field) AS (${selectMisfitField(fields, rows)}), fence AS (
      UPDATE ${checkpoints} SET checkpoint = $4 WHERE target = $5::regclass AND session = $6
      AND ${selectShape('$5')} = $7 AND (SELECT field FROM misfit) IS NULL RETURNING 1
    ), deleted AS (
      DELETE FROM ${target} WHERE (bucket, key) IN (SELECT * FROM unnest($2::text[], $3::text[]))
      AND EXISTS (SELECT FROM fence) RETURNING 1
    ), upserted AS (
      INSERT INTO ${target} (${names.join()}) SELECT wide.* FROM ${rows}
      WHERE EXISTS (SELECT FROM fence) AND (SELECT count(*) FROM deleted) >= 0
      ON CONFLICT (bucket, key) DO UPDATE SET ${updates.join()}
    ) SELECT EXISTS (SELECT FROM fence) AS "isWritten", field AS "changedField" FROM misfit`;
}

/** Selects the name of one field whose value does not fit its column exactly, or NULL if all of them fit. */
function selectMisfitField(fields: readonly PostgresColumn[], rows: string): string {
  const cases = fields
    .filter(canChangeValue)
    .map((column) => `WHEN NOT (${buildFitCheck(column)}) THEN '${column.name}'`);
  if (cases.length === 0) return 'SELECT NULL::text';
  return `SELECT min(CASE ${cases.join(' ')} END) FROM ${rows}`;
}

/** Returns the rows of the records that have a value, as JSON Lines. @throws `RECORD_REJECTED` */
export const encodeRows = (records: readonly SinkRecord[], columns: readonly string[] | undefined): string =>
  records
    .filter(({ value }) => value !== undefined)
    .map((record) => encodeRow(record, columns))
    .join('\n');

function encodeRow(record: SinkRecord, columns?: readonly string[]): string {
  const { bucket, key, value, version, expiresAt } = record;
  const expires_at = expiresAt === undefined ? undefined : new Date(expiresAt);
  const bytes = isByteArray(value) ? `\\x${toHex(value)}` : undefined;
  const row = stringifyWith({ bucket, key, version, expires_at, bytes }, extractFields(record, columns));
  // JSON has literal line breaks only between tokens.
  return row.replaceAll('\n', ' ');
}

/** Returns `"name":text` for each field, with the unparsed text of the source. */
function extractFields({ json }: SinkRecord, columns?: readonly string[]): string[] {
  if (!columns) return [`"value":${json ?? 'null'}`];
  if (!json?.startsWith('{')) {
    throw new RumeurError('RECORD_REJECTED', 'with "columns", the value must be a JSON object');
  }
  return columns.map((name) => `"${name}":${getPropertyText(json, name) ?? 'null'}`);
}

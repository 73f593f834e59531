/** The tables of the PostgreSQL sink: their shape, the statements for them, and the row of a record. */
import type { Client } from 'pg';
import { isByteArray } from '../../contract/bytes-value.js';
import { toHex } from '../../model/base/bytes.js';
import { RumeurError } from '../../model/base/errors.js';
import type { SinkRecord } from '../sink.js';
import type { PostgresSinkOptions } from './options.js';

const OPTIONAL_COLUMNS = ['version', 'expires_at'];

const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** Returns the quoted names of the target table, and of the checkpoint table in the same schema. */
function quoteTables(table: string): { target: string; checkpoints: string } {
  const parts = table.split('.').map(quote);
  return { target: parts.join('.'), checkpoints: parts.with(-1, 'rumeur_checkpoints').join('.') };
}

/** Creates the missing tables. It checks first, because `IF NOT EXISTS` needs the right to create. */
export async function createTables(client: Client, { table, columns }: PostgresSinkOptions): Promise<void> {
  const create = async (name: string, definition: string): Promise<void> => {
    const { rowCount } = await client.query('SELECT WHERE to_regclass($1) IS NULL', [name]);
    if (rowCount === 1) await client.query(`CREATE TABLE IF NOT EXISTS ${name} (${definition})`);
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

/** Returns the SQL type of each column that the sink writes. @throws `TARGET_INVALID` */
export async function readColumnTypes(
  client: Client,
  { table, columns = ['value', 'bytes'] }: PostgresSinkOptions,
): Promise<Map<string, string>> {
  const { rows } = await client.query<{ name: string; type: string; isRequired: boolean }>(
    `SELECT attname AS name, format_type(atttypid, atttypmod) AS type,
       attnotnull AND NOT atthasdef AND attidentity = '' AS "isRequired"
     FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped`,
    [quoteTables(table).target],
  );
  const needed = ['bucket', 'key', ...columns];
  const written = rows.filter(({ name }) => needed.includes(name) || OPTIONAL_COLUMNS.includes(name));
  const types = new Map(written.map(({ name, type }) => [name, type]));
  const missing = needed.filter((name) => !types.has(name));
  const problems = [
    ...(missing.length > 0 ? [`it has no column ${missing.map(quote).join(', ')}`] : []),
    ...['bucket', 'key']
      .filter((name) => (types.get(name) ?? 'text') !== 'text')
      .map((name) => `the column "${name}" must have the type text`),
    ...rows
      .filter(({ name, isRequired }) => isRequired && !types.has(name))
      .map(({ name }) => `the column "${name}" needs a default, because the connector does not write it`),
  ];
  if (problems.length === 0) return types;
  const message = `the table "${table}" has the wrong shape: ${problems.join('; ')}`;
  throw new RumeurError('TARGET_INVALID', message, {
    hint: 'alter the table, or list its columns in "to.columns"; see docs/guides/connector-postgres.md',
  });
}

export type PostgresStatements = Record<'target' | 'fence' | 'write' | 'scan' | 'present' | 'equal', string>;

/** Rows are sent as JSON Lines, which PostgreSQL converts to the types of the columns. */
export function buildStatements(table: string, types: ReadonlyMap<string, string>): PostgresStatements {
  const { target, checkpoints } = quoteTables(table);
  const list = (format: (column: string) => string, ...except: string[]): string =>
    [...types.keys()].flatMap((name) => (except.includes(name) ? [] : format(quote(name)))).join();
  const definitions = [...types].map(([name, type]) => `${quote(name)} ${type}`).join();
  // PostgreSQL would parse one `json` array three times, and it limits one `jsonb` array to 256 MiB.
  const rows = `unnest(string_to_array($1, chr(10))) AS lines (line)
    CROSS JOIN jsonb_to_record(lines.line::jsonb) AS given (${definitions})`;
  // Some types, such as json, have no equality operator.
  const content = (alias: string): string =>
    `to_jsonb(ROW(${list((name) => `${alias}.${name}`, 'version')}))`;
  return {
    target,
    fence: `INSERT INTO ${checkpoints} AS stored (target, connector, scope, token, session)
      VALUES ($1::regclass, $2, $3, $4, $5) ON CONFLICT (target, connector) DO UPDATE
      SET scope = $3, token = $4, session = $5,
        checkpoint = CASE WHEN stored.scope = $3 THEN stored.checkpoint END
      WHERE CASE WHEN stored.scope = $3 THEN stored.token <= $4 ELSE $6 END RETURNING checkpoint`,
    // The insert reads `deleted`, so that the deletes run first and release their unique values.
    write: `WITH fence AS (
        UPDATE ${checkpoints} SET checkpoint = $4 WHERE target = $5::regclass AND session = $6 RETURNING 1
      ), deleted AS (
        DELETE FROM ${target} WHERE (bucket, key) IN (SELECT * FROM unnest($2::text[], $3::text[]))
        AND EXISTS (SELECT FROM fence) RETURNING 1
      ), upserted AS (
        INSERT INTO ${target} (${list(String)}) SELECT given.* FROM ${rows}
        WHERE EXISTS (SELECT FROM fence) AND (SELECT count(*) FROM deleted) >= 0
        ON CONFLICT (bucket, key)
        DO UPDATE SET ${list((name) => `${name} = excluded.${name}`, 'bucket', 'key')}
      ) SELECT FROM fence`,
    scan: `SELECT bucket, key FROM ${target} WHERE (bucket, key) > ($1, $2) ORDER BY bucket, key LIMIT 1000`,
    present: `SELECT bucket, key FROM ${target}
      WHERE (bucket, key) IN (SELECT * FROM unnest($1::text[], $2::text[]))`,
    equal: `SELECT bucket, key FROM ${rows} JOIN ${target} AS stored USING (bucket, key)
      WHERE ${content('given')} = ${content('stored')}`,
  };
}

/** Returns the rows of the records that have a value, as JSON Lines. @throws `RECORD_REJECTED` */
export const encodeRows = (records: readonly SinkRecord[], columns: readonly string[] | undefined): string =>
  records
    .filter(({ value }) => value !== undefined)
    .map((record) => JSON.stringify(toRow(record, columns)))
    .join('\n');

function toRow({ bucket, key, value, version, expiresAt }: SinkRecord, columns?: readonly string[]): object {
  const expires_at = expiresAt === undefined ? undefined : new Date(expiresAt);
  if (!columns)
    return isByteArray(value)
      ? { bucket, key, version, expires_at, bytes: `\\x${toHex(value)}` }
      : { bucket, key, version, expires_at, value };
  if (typeof value !== 'object' || value === null || Array.isArray(value) || isByteArray(value))
    throw new RumeurError('RECORD_REJECTED', 'with "columns", the value must be a JSON object');
  const fields = Object.entries(value).filter(([name]) => columns.includes(name));
  return { version, expires_at, ...Object.fromEntries(fields), bucket, key };
}

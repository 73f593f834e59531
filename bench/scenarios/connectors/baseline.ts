/** Hand-written upserts with `pg`, into the same kind of table as the connector's. */
import type { Client, QueryConfig } from 'pg';

export interface UpsertRow {
  readonly bucket: string;
  readonly key: string;
  readonly value: object;
  readonly version: string;
}

type Upsert = (rows: readonly UpsertRow[]) => { source: string; values: unknown[] };

const COLUMNS = 4;

/** Returns the placeholders of one row, such as `($5,$6,$7,$8)` for row 1. */
function listParameters(row: number): string {
  const bucket = COLUMNS * row + 1;
  const key = bucket + 1;
  const value = key + 1;
  const version = value + 1;
  return `($${bucket},$${key},$${value},$${version})`;
}

/** The usual ways to send a batch. The benchmark compares the connector with the fastest. */
export const UPSERTS = {
  values: (rows) => ({
    source: `VALUES ${rows.map((_, i) => listParameters(i)).join()}`,
    values: rows.flatMap(({ bucket, key, value, version }) => [bucket, key, JSON.stringify(value), version]),
  }),
  unnest: (rows) => ({
    source: 'SELECT * FROM unnest($1::text[], $2::text[], $3::jsonb[], $4::text[])',
    values: [
      rows.map(({ bucket }) => bucket),
      rows.map(({ key }) => key),
      rows.map(({ value }) => JSON.stringify(value)),
      rows.map(({ version }) => version),
    ],
  }),
  json: (rows) => ({
    source: 'SELECT * FROM json_to_recordset($1) AS r (bucket text, key text, value jsonb, version text)',
    values: [JSON.stringify(rows)],
  }),
} satisfies Record<string, Upsert>;

export type UpsertStyle = keyof typeof UPSERTS;

export async function createTable(client: Client, table: string): Promise<void> {
  await client.query(`CREATE TABLE ${table} (bucket text, key text, value jsonb, bytes bytea, version text,
    expires_at timestamptz, PRIMARY KEY (bucket, key))`);
}

/** Returns a prepared statement, which commits by itself. */
export function buildUpsert(style: UpsertStyle, table: string, rows: readonly UpsertRow[]): QueryConfig {
  const { source, values } = UPSERTS[style](rows);
  return {
    name: `${table} ${style} ${rows.length}`,
    text: `INSERT INTO ${table} (bucket, key, value, version) ${source}
      ON CONFLICT (bucket, key) DO UPDATE SET value = excluded.value, version = excluded.version`,
    values,
  };
}

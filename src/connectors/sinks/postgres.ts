/**
 * The PostgreSQL sink. One statement checks the fence and writes the rows and the checkpoint. A batch
 * therefore takes one round trip, and a runner that freezes between batches holds no lock.
 */
import { randomUUID } from 'node:crypto';
import { addAbortListener } from 'node:events';
import type { Client } from 'pg';
import { assert, RumeurError, toRumeurError } from '../../model/base/errors.js';
import type { RecordKey, RejectedRecord, Sink, SinkBatch, SinkRecord, SinkSession } from '../sink.js';
import { rejectMissingDriver } from '../../contract/loading/missing-driver.js';
import type { PostgresSinkOptions } from './options.js';
import {
  buildStatements,
  createTables,
  encodeRows,
  type PostgresStatements,
  readColumnTypes,
} from './postgres-table.js';

/** Limits the round trips of one `write`. The runner repeats the batch, which finds the other rejections. */
const MAX_REJECTED = 100;

/** The SQLSTATE codes that a row causes: bad data, a constraint, a size limit or a trigger's exception. */
const ROW_ERROR = /^(22|23|54|P0001)/;

export class PostgresSink implements Sink {
  readonly storesCheckpoint = true;
  readonly #options: PostgresSinkOptions;
  #client: Client | undefined;
  #connection: PostgresConnection | undefined;
  #abortListener: Disposable | undefined;

  constructor(options: PostgresSinkOptions) {
    this.#options = options;
  }

  async open({ connector, fence, isTakeover, readSecret, signal }: SinkSession): Promise<string | undefined> {
    const { url, urlFile, table } = this.#options;
    const { default: pg } = await import('pg').catch(rejectMissingDriver('pg'));
    const connectionString = urlFile === undefined ? url : await readSecret(urlFile);
    signal.throwIfAborted();
    try {
      const client = new pg.Client({ connectionString, application_name: `rumeur ${connector}` });
      // After an error on an idle connection, the next query fails.
      this.#client = client.on('error', () => undefined);
      this.#abortListener = addAbortListener(signal, () => client.connection.stream.destroy());
      await client.connect();
      if (fence) await createTables(client, this.#options);
      const sql = buildStatements(table, await readColumnTypes(client, this.#options));
      // The token alone would admit a delayed write from this runner's previous connection.
      const session = randomUUID();
      this.#connection = { client, sql, session };
      if (!fence) return undefined;
      const values = [sql.target, connector, fence.scope, fence.token, session, isTakeover];
      const [stored] = (await client.query<{ checkpoint: string | null }>(sql.fence, values)).rows;
      if (stored) return stored.checkpoint ?? undefined;
      throw new RumeurError('CONNECTOR_FENCED', `a newer runner or another cluster writes to ${table}`, {
        hint: `if no other cluster should write to this table, run "connector resync ${connector}"`,
      });
    } catch (error) {
      throw explainError(error);
    }
  }

  async write({ records, checkpoint }: SinkBatch): Promise<RejectedRecord[] | undefined> {
    const connection = this.#requireConnection();
    try {
      await this.#apply(connection, records, checkpoint);
      return undefined;
    } catch (error) {
      const rejected = isRowError(error) ? await this.#dryRun(connection, records).catch(rethrow) : [];
      return rejected.length > 0 ? rejected : rethrow(error);
    }
  }

  async *scan(): AsyncGenerator<RecordKey[]> {
    const { client, sql } = this.#requireConnection();
    for (let last: RecordKey | undefined = { bucket: '', key: '' }; last;) {
      const page: { rows: RecordKey[] } = await client
        .query(sql.scan, [last.bucket, last.key])
        .catch(rethrow);
      last = page.rows.at(-1);
      if (last) yield page.rows;
    }
  }

  async compare(records: readonly SinkRecord[]): Promise<{ record: SinkRecord; isMissing: boolean }[]> {
    const { client, sql } = this.#requireConnection();
    const [present, equal] = [new Set<string>(), new Set<string>()];
    const collect = async (ids: Set<string>, text: string, values: unknown[]): Promise<void> => {
      for (const row of (await client.query<RecordKey>(text, values)).rows) ids.add(identify(row));
    };
    const isPresent = (record: SinkRecord): boolean => present.has(identify(record));
    await collect(present, sql.present, toKeyArrays(records)).catch(rethrow);
    // A record that PostgreSQL cannot store is not equal to any row.
    await findRejected(records.filter(isPresent), Infinity, async (part) => {
      await collect(equal, sql.equal, [encodeRows(part, this.#options.columns)]);
    }).catch(rethrow);
    return records
      .filter((record) => (record.value === undefined ? isPresent(record) : !equal.has(identify(record))))
      .map((record) => ({ record, isMissing: !isPresent(record) }));
  }

  close(): Promise<void> {
    this.#abortListener?.[Symbol.dispose]();
    // `client.end()` would wait for a server that does not respond.
    this.#client?.connection.stream.destroy();
    this.#client = this.#connection = undefined;
    return Promise.resolve();
  }

  #requireConnection(): PostgresConnection {
    assert(this.#connection !== undefined, 'the PostgreSQL sink is not open');
    return this.#connection;
  }

  async #apply(
    { client, sql, session }: PostgresConnection,
    records: readonly SinkRecord[],
    checkpoint: string,
  ): Promise<void> {
    const [buckets, keys] = toKeyArrays(records.filter(({ value }) => value === undefined));
    const { rowCount } = await client.query({
      // A plan that was cached while the table was small would scan the whole table for each delete.
      ...(keys.length === 0 && { name: 'rumeur_write' }),
      text: sql.write,
      values: [encodeRows(records, this.#options.columns), buckets, keys, checkpoint, sql.target, session],
    });
    if (rowCount === 0)
      throw new RumeurError('CONNECTOR_FENCED', `another runner now writes to ${this.#options.table}`);
  }

  /** Finds the records that PostgreSQL rejects, in a transaction that it then rolls back. */
  async #dryRun(connection: PostgresConnection, records: readonly SinkRecord[]): Promise<RejectedRecord[]> {
    const { client } = connection;
    // The timeout releases the fence's row if this process freezes.
    await client.query(`BEGIN; SET LOCAL idle_in_transaction_session_timeout = '10s';
      SET CONSTRAINTS ALL IMMEDIATE; SAVEPOINT part`);
    const deletesFirst = records.toSorted((a, b) => +(b.value === undefined) - +(a.value === undefined));
    const rejected = await findRejected(deletesFirst, MAX_REJECTED, async (part) => {
      await client.query('ROLLBACK TO part');
      await this.#apply(connection, part, '');
      await client.query('RELEASE part; SAVEPOINT part');
    });
    await client.query('ROLLBACK');
    return rejected;
  }
}

interface PostgresConnection {
  readonly client: Client;
  readonly sql: PostgresStatements;
  readonly session: string;
}

/** Bisects the records until `attempt` accepts a part or rejects a single record. */
async function findRejected(
  records: readonly SinkRecord[],
  limit: number,
  attempt: (part: readonly SinkRecord[]) => Promise<void>,
): Promise<RejectedRecord[]> {
  const [record] = records;
  if (record === undefined || limit === 0) return [];
  try {
    await attempt(records);
    return [];
  } catch (error) {
    if (!isRowError(error)) throw error;
    if (records.length === 1) {
      const message = `PostgreSQL cannot store the record: ${describeError(error)}`;
      const hint = 'correct the value, the transform or the table, then run "connector retry"';
      return [{ record, error: new RumeurError('RECORD_REJECTED', message, { hint }) }];
    }
    const middle = records.length >> 1;
    const first = await findRejected(records.slice(0, middle), limit, attempt);
    return [...first, ...(await findRejected(records.slice(middle), limit - first.length, attempt))];
  }
}

const identify = ({ bucket, key }: RecordKey): string => `${bucket}/${key}`;

/** Returns the buckets and the keys. It omits a key with a NUL character, because no row can have it. */
function toKeyArrays(records: readonly RecordKey[]): [buckets: string[], keys: string[]] {
  const storable = records.filter(({ key }) => !key.includes('\0'));
  return [storable.map(({ bucket }) => bucket), storable.map(({ key }) => key)];
}

const readCode = (error: unknown): string => (error as { code?: string }).code ?? '';
const isRowError = (error: unknown): boolean =>
  readCode(error) === 'RECORD_REJECTED' || ROW_ERROR.test(readCode(error));

function describeError(error: unknown): string {
  const { detail } = error as { detail?: string };
  // A failed connection to a name with several addresses has only a code.
  const message = toRumeurError(error).message || readCode(error);
  return detail === undefined ? message : `${message} (${detail})`;
}

/** The result has no `cause`, because the error for a malformed URL can contain the password. */
function explainError(error: unknown): RumeurError {
  if (error instanceof RumeurError) return error;
  const message = `PostgreSQL: ${describeError(error)}`;
  if (/^(28|3D|ERR_INVALID_URL)/.test(readCode(error)) || message.includes('SASL'))
    return new RumeurError('TARGET_INVALID', message, {
      hint: 'check the user, the password and the database in the URL',
    });
  if (/^(42|3F|0A)/.test(readCode(error)))
    return new RumeurError('TARGET_INVALID', message, {
      hint: 'correct the table or the grants of the user; see docs/guides/connector-postgres.md',
    });
  return new RumeurError('TARGET_FAILED', message, {
    hint: 'check that PostgreSQL is reachable and accepts writes; the connector retries by itself',
  });
}

function rethrow(error: unknown): never {
  throw explainError(error);
}

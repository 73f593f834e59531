/**
 * The PostgreSQL sink. One statement checks the fence and writes the rows and the checkpoint. A batch
 * therefore takes one round trip, and a runner that freezes between batches holds no lock. The sink keeps
 * no state in the server's session, because a pooler may run each transaction in another one.
 */
import { randomUUID } from 'node:crypto';
import { addAbortListener } from 'node:events';
import type { Client } from 'pg';
import { assert, RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type {
  RecordKey,
  RejectedRecord,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../contract/connectors/sink.ts';
import { createOldVersionError, rejectMissingDriver } from '../../plumbing/optional-packages.ts';
import { toKeyText } from '../records.ts';
import type { PostgresSinkOptions } from '../../contract/connectors/sink-options.ts';
import { PostgresSocket } from './postgres-socket.ts';
import { createPostgresTimedQuery, type PostgresQuery } from './postgres-timed-query.ts';
import { createTables, encodeRows, type PostgresStatements, readStatements } from './postgres-table.ts';
import { createPostgresRowVerifier } from './postgres-row-verifier.ts';
import { explainTlsError, readPem } from './target-tls.ts';

/** Limits the round trips of one `write`. The runner repeats the batch, which finds the other rejections. */
const MAX_REJECTED = 100;
/** Once it has found a rejected record, the search for more ends after this fraction of the time limit. */
const SEARCH_TIME_SHARE = 0.25;

/** The SQLSTATE codes that a row causes: bad data, a constraint, a size limit or a trigger's exception. */
const ROW_ERROR = /^(21|22|23|54|P0)/;
/** The server functions that report a row-level security policy, and a trigger's `RAISE` with any code. */
const ROW_ROUTINES: readonly unknown[] = ['ExecWithCheckOptions', 'exec_stmt_raise'];
/** The SQLSTATE classes of connections, conflicts, resources and the server's state. */
const SERVER_ERROR = /^(08|25|40|53|55|57|58)/;
/** What an altered table causes: an invalid statement (SQLSTATE class 42), or a failed check of the shape. */
const SHAPE_ERROR = /^(42|CONNECTOR_FENCED)/;
/** A refused login (SQLSTATE class 28), an unknown database (3D) or a malformed URL. */
const URL_ERROR = /^(28|3D|ERR_INVALID_URL)/;
/** An invalid statement or a missing grant (SQLSTATE class 42), an unknown schema (3F) or feature (0A). */
const TABLE_ERROR = /^(42|3F|0A)/;
const QUERY_CANCELED = '57014';
/** The user is unknown, or `pg_hba.conf` refuses this kind of connection. A wrong password has another code. */
const LOGIN_NOT_ALLOWED = '28000';

export class PostgresSink implements Sink {
  readonly storesCheckpoint = true;
  readonly #options: PostgresSinkOptions;
  #client: Client | undefined;
  #connection: PostgresConnection | undefined;
  #abortListener: Disposable | undefined;

  constructor(options: PostgresSinkOptions) {
    this.#options = options;
  }

  async open({
    connector,
    fence,
    isTakeover,
    readSecret,
    timeoutMs,
    signal,
  }: SinkSession): Promise<string | undefined> {
    const { url = '', urlFile, table } = this.#options;
    const { default: pg } = await import('pg').catch(rejectMissingDriver('pg'));
    // Version 7 never connects on a current Node.js. This export marks the oldest tested version.
    if (!('escapeIdentifier' in pg)) throw createOldVersionError('pg', '8.11');
    const configuredUrl = urlFile === undefined ? url : await readSecret(urlFile);
    const connectionString = await addTlsFiles(configuredUrl, this.#options);
    signal.throwIfAborted();
    try {
      const client = new pg.Client({
        connectionString,
        application_name: `rumeur ${connector}`,
        stream: () => new PostgresSocket(),
      });
      // After an error on an idle connection, the next query fails.
      client.on('error', () => undefined);
      this.#client = client;
      this.#abortListener = addAbortListener(signal, () => client.connection.stream.destroy());
      await client.connect();
      const query = createPostgresTimedQuery(client, pg.Query, timeoutMs);
      if (fence) await createTables(query, this.#options);
      const sql = await readStatements(query, this.#options);
      // The token alone would admit a delayed write from this runner's previous connection.
      const connectionId = randomUUID();
      this.#connection = { client, query, sql, connectionId, timeoutMs };
      if (!fence) return undefined;
      const values = [sql.target, connector, fence.scope, fence.token, connectionId, isTakeover];
      const [stored] = await query<{ checkpoint: string | null }>(sql.fence, values);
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
      const mayBeOutdated = isRowError(error) || SHAPE_ERROR.test(readCode(error));
      if (!mayBeOutdated) throw explainError(error);
      const wasAltered = await this.#refreshShape(connection);
      if (wasAltered) return this.write({ records, checkpoint });
      if (!isRowError(error)) throw explainError(error);
      const rejected = await this.#dryRun(connection, records).catch(rethrow);
      if (rejected.length === 0) throw explainError(error);
      return rejected;
    }
  }

  async *scan(): AsyncGenerator<RecordKey[]> {
    const { query, sql } = this.#requireConnection();
    let last: RecordKey | undefined = { bucket: '', key: '' };
    while (last) {
      const page: RecordKey[] = await query<RecordKey>(sql.scan, [last.bucket, last.key]).catch(rethrow);
      last = page.at(-1);
      if (last) yield page;
    }
  }

  async compare(records: readonly SinkRecord[]): Promise<{ record: SinkRecord; isMissing: boolean }[]> {
    const connection = this.#requireConnection();
    await this.#refreshShape(connection);
    const { query, sql } = connection;
    const verifier = await createPostgresRowVerifier(query, sql.target, this.#options).catch(rethrow);
    const presentKeys = await verifier.findPresent(records).catch(rethrow);
    const present = new Set(presentKeys.map(toKeyText));
    const isPresent = (record: SinkRecord): boolean => present.has(toKeyText(record));
    const equal = new Set<string>();
    const collectEqual = async (part: readonly SinkRecord[]): Promise<void> => {
      for (const key of await verifier.findEqual(part)) equal.add(toKeyText(key));
    };
    // A record that PostgreSQL cannot store fails its whole query. Bisecting skips it, so it counts as unequal.
    await findRejected(records.filter(isPresent), collectEqual).catch(rethrow);
    const isWrong = (record: SinkRecord): boolean => {
      if (isDelete(record)) return isPresent(record);
      return !equal.has(toKeyText(record));
    };
    return records.filter(isWrong).map((record) => ({ record, isMissing: !isPresent(record) }));
  }

  close(): Promise<void> {
    this.#abortListener?.[Symbol.dispose]();
    // `client.end()` would wait for a server that does not respond.
    this.#client?.connection.stream.destroy();
    this.#client = undefined;
    this.#connection = undefined;
    return Promise.resolve();
  }

  #requireConnection(): PostgresConnection {
    assert(this.#connection !== undefined, 'the PostgreSQL sink is not open');
    return this.#connection;
  }

  /** Returns whether the table has been altered. @throws `TARGET_INVALID` if it can no longer take any record */
  async #refreshShape(connection: PostgresConnection): Promise<boolean> {
    const { shape } = connection.sql;
    connection.sql = await readStatements(connection.query, this.#options).catch(rethrow);
    return connection.sql.shape !== shape;
  }

  async #apply(
    { query, sql, connectionId }: PostgresConnection,
    records: readonly SinkRecord[],
    checkpoint: string,
  ): Promise<void> {
    const [buckets, keys] = toKeyArrays(records.filter(isDelete));
    const rows = encodeRows(records, this.#options.columns);
    const values = [rows, buckets, keys, checkpoint, sql.target, connectionId, sql.shape];
    const [result] = await query<{ isWritten: boolean; changedField: string | null }>(sql.write, values);
    if (result?.changedField) {
      const message = `the field "${result.changedField}" is too long or too precise for its column`;
      throw new RumeurError('RECORD_REJECTED', message);
    }
    if (!result?.isWritten) {
      throw new RumeurError('CONNECTOR_FENCED', `another runner now writes to ${this.#options.table}`);
    }
  }

  /** Finds the records that PostgreSQL rejects, in a transaction that it then rolls back. */
  async #dryRun(connection: PostgresConnection, records: readonly SinkRecord[]): Promise<RejectedRecord[]> {
    const { client, timeoutMs } = connection;
    const deadline = performance.now() + SEARCH_TIME_SHARE * timeoutMs;
    // The timeout releases the fence's row if this process freezes.
    await client.query(`BEGIN; SET LOCAL idle_in_transaction_session_timeout = '10s';
      SET CONSTRAINTS ALL IMMEDIATE; SAVEPOINT part`);
    const upserts = records.filter((record) => !isDelete(record));
    const deletesFirst = [...records.filter(isDelete), ...upserts];
    const attempt = async (part: readonly SinkRecord[]): Promise<void> => {
      // This undoes the previous part only if it failed, because an accepted part moves the savepoint.
      await client.query('ROLLBACK TO part');
      await this.#apply(connection, part, '');
      await client.query('RELEASE part; SAVEPOINT part');
    };
    // If even an empty batch fails, no record is at fault.
    await attempt([]);
    const rejected = await findRejected(deletesFirst, attempt, MAX_REJECTED, deadline);
    await client.query('ROLLBACK');
    return rejected;
  }
}

interface PostgresConnection {
  readonly client: Client;
  readonly query: PostgresQuery;
  readonly connectionId: string;
  readonly timeoutMs: number;
  sql: PostgresStatements;
}

/** Adds the files as parameters, because `pg` ignores its option `ssl` if the URL has a TLS parameter. */
async function addTlsFiles(url: string, { caFile, certFile, keyFile }: PostgresSinkOptions): Promise<string> {
  const parameters = new URLSearchParams();
  for (const [name, path] of Object.entries({ sslrootcert: caFile, sslcert: certFile, sslkey: keyFile })) {
    if (path === undefined) continue;
    // The driver reads the file again, but has no named error for it.
    await readPem(path);
    parameters.set(name, path);
  }
  if (parameters.size === 0) return url;
  parameters.set('sslmode', 'verify-full');
  const separator = url.includes('?') ? '&' : '?';
  return `${encodeLikeDriver(url)}${separator}${parameters.toString()}`;
}

/** The driver encodes a URL with a space or a bare `%` as a whole, which would encode the added paths twice. */
function encodeLikeDriver(url: string): string {
  const needsEncoding = / |%(?![\da-f]{2})/i.test(url);
  return needsEncoding ? encodeURI(url).replace(/%25(?=\d\d)/g, '%') : url;
}

/** Bisects the records until `attempt` accepts a part or rejects a single record. */
async function findRejected(
  records: readonly SinkRecord[],
  attempt: (part: readonly SinkRecord[]) => Promise<void>,
  limit = Infinity,
  deadline = Infinity,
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
    const middle = Math.floor(records.length / 2);
    const first = await findRejected(records.slice(0, middle), attempt, limit, deadline);
    if (first.length > 0 && performance.now() > deadline) return first;
    const second = await findRejected(records.slice(middle), attempt, limit - first.length, deadline);
    return [...first, ...second];
  }
}

const isDelete = ({ value }: SinkRecord): boolean => value === undefined;

/** Returns the buckets and the keys. It omits a key with a NUL character, because no row can have it. */
function toKeyArrays(records: readonly RecordKey[]): [buckets: string[], keys: string[]] {
  const storable = records.filter(({ key }) => !key.includes('\0'));
  return [storable.map(({ bucket }) => bucket), storable.map(({ key }) => key)];
}

const readCode = (error: unknown): string => (error as { code?: string }).code ?? '';

function isRowError(error: unknown): boolean {
  const code = readCode(error);
  if (code === 'RECORD_REJECTED' || ROW_ERROR.test(code)) return true;
  const { routine } = error as { routine?: string };
  return ROW_ROUTINES.includes(routine) && !SERVER_ERROR.test(code);
}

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
  const tlsError = explainTlsError(error, 'PostgreSQL');
  if (tlsError) return tlsError;
  if (readCode(error) === LOGIN_NOT_ALLOWED) {
    return new RumeurError('TARGET_INVALID', message, {
      hint: 'check the user in the URL, and make "sslmode", "to.caFile" and "to.certFile" match what the server allows for it',
    });
  }
  if (readCode(error) === QUERY_CANCELED) {
    return new RumeurError('TARGET_FAILED', message, {
      hint: 'look for a lock or a slow trigger on the table, or raise "timeoutMs"; the connector retries',
    });
  }
  if (URL_ERROR.test(readCode(error))) {
    return new RumeurError('TARGET_INVALID', message, {
      hint: 'check the user, the password and the database in the URL',
    });
  }
  if (TABLE_ERROR.test(readCode(error))) {
    return new RumeurError('TARGET_INVALID', message, {
      hint: 'correct the table or the grants of the user; see docs/guides/connectors.md',
    });
  }
  return new RumeurError('TARGET_FAILED', message, {
    hint: 'check that PostgreSQL is reachable and accepts writes, and that the URL has the password and the "sslmode" that it needs; the connector retries by itself',
  });
}

function rethrow(error: unknown): never {
  throw explainError(error);
}

import type { Client, Connection, Query, QueryResult } from 'pg';

/** Runs one statement, and returns its rows. */
export type PostgresQuery = <Row>(text: string, values?: unknown[]) => Promise<Row[]>;

/** The second setting makes PostgreSQL print all digits of a float, which comparisons need. */
const LOCAL_SETTINGS = `SELECT set_config('statement_timeout', $1, true),
  set_config('extra_float_digits', '3', true)`;

/**
 * Returns a function whose statements PostgreSQL cancels after `timeoutMs`. Closing the socket is not enough,
 * because a backend that waits for a lock does not notice it.
 *
 * A pooler refuses the timeout as a startup parameter, and would pass a session's setting on to other clients.
 * With `BEGIN` and `COMMIT`, a frozen runner would keep its locks. The settings are therefore pipelined before
 * the statement. Both share one Sync message, and so one transaction and one round trip.
 */
export function createPostgresTimedQuery(
  client: Client,
  BaseQuery: typeof Query,
  timeoutMs: number,
): PostgresQuery {
  return <Row>(text: string, values: unknown[] = []) =>
    new Promise<Row[]>((resolve, reject) => {
      const callback = (error: Error | null, results: QueryResult[]): void => {
        if (error) reject(error);
        else resolve(results.at(-1)?.rows as Row[]);
      };
      const config = { text, values, callback, queryMode: 'extended' };
      const query = new BaseQuery(config);
      const submitStatement = query.submit.bind(query);
      query.submit = (connection: Connection) => {
        const hasMoreMessages = true;
        connection.stream.cork();
        connection.parse({ name: '', text: LOCAL_SETTINGS, types: [] }, hasMoreMessages);
        connection.bind({ values: [String(timeoutMs)] }, hasMoreMessages);
        connection.describe({ type: 'P' }, hasMoreMessages);
        connection.execute({}, hasMoreMessages);
        submitStatement(connection);
        connection.stream.uncork();
      };
      client.query(query);
    });
}

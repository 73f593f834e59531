/** The PostgreSQL sink behind PgBouncer, with tables that round, change and stall. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import type { SinkSession } from '../../../src/contract/connectors/sink.ts';
import { eventually } from '../../tools/eventually.ts';
import { PgBouncer } from '../../tools/pgbouncer.ts';
import { Postgres } from '../../tools/postgres.ts';
import { createTextRecord, SinkFixture } from '../../integration/connectors/sinks/sink.suite.ts';

const server = new Postgres({ extra_float_digits: '0', timezone: 'Asia/Tokyo' });
const pooler = new PgBouncer(server);
beforeAll(async () => {
  await server.start();
  await pooler.start();
  await server.query('CREATE DOMAIN price AS numeric(6,2); CREATE TYPE pair AS (a price, b text)');
}, 90_000);
afterAll(async () => {
  await pooler.stop();
  await server.stop();
});

const fixture = new SinkFixture({
  createTarget: () => Promise.resolve({ to: {}, read: () => Promise.resolve(new Map()) }),
});
let tables = 0;

/** Opens a sink to a new table with the column `c`. Its functions take the JSON text of that field. */
async function openColumn(type: string, session: Partial<SinkSession> = {}) {
  const table = `t${++tables}`;
  await server.query(`CREATE TABLE ${table} (bucket text, key text, c ${type}, PRIMARY KEY (bucket, key))`);
  const { sink } = await fixture.open(session, { type: 'postgres', url: pooler.url, table, columns: ['c'] });
  const toRecords = (fields: string[]) =>
    fields.map((field, i) => createTextRecord(`k${i}`, `{"c":\n${field}, "other": "\\u0000"}`));
  return {
    table,
    write: (...fields: string[]) => sink.write({ checkpoint: '1', records: toRecords(fields) }),
    compare: (...fields: string[]) => sink.compare?.(toRecords(fields)),
    read: async () => (await server.query(`SELECT c::text FROM ${table}`)).map(({ c }) => c),
  };
}

test('two connectors share a server connection, and leave no state in it', async () => {
  const first = await openColumn('bigint');
  const second = await openColumn('bigint');
  await first.write('1');
  await second.write('2');
  await second.write('"rejected"');
  await first.write('9007199254740993');
  expect(await first.read()).toEqual(['9007199254740993']);
  expect(await second.read()).toEqual(['2']);
  const state = `SELECT name FROM pg_prepared_statements
    UNION SELECT name FROM pg_settings WHERE setting <> reset_val AND name <> 'application_name' AND source = 'session'`;
  expect(await server.query(state, [], pooler.url)).toEqual([]);
});

test.each([
  ['numeric(6,2)', '1.230', '1.234'],
  ['numeric(6,2)', '"1.23"', '"1.234"'],
  ['price[]', '[1.23, null]', '[1.234, null]'],
  ['pair', '{"a": 1.23}', '{"a": 1.234}'],
  ['money', '1.23', '1.234'],
  ['integer', '12.0', '12.4'],
  ['real', '0.1', '0.1000000001'],
  ['float8', '9007199254740992', '9007199254740993'],
  ['varchar(3)', '"tea"', '"tea  "'],
  ['char(3)', '"te"', '"te  "'],
  ['date', '"2030-01-02T00:00:00.000Z"', '"2030-01-02T10:00:00Z"'],
  ['timestamp', '"2030-01-02T10:00:00+00:00"', '"2030-01-02T10:00:00+02:00"'],
  ['timestamptz(0)', '"2030-01-02T10:00:00+02:00"', '"2030-01-02T10:00:00.1+02:00"'],
  ['timestamptz', '"2030-01-02T10:00:00.123456000Z"', '"2030-01-02T10:00:00.123456001Z"'],
  ['uuid', '"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"', '"A0"'],
])('a column of type %s stores %s, and neither stores nor verifies %s', async (type, exact, inexact) => {
  const { write, compare } = await openColumn(type);
  expect(await write(exact, 'null')).toBeUndefined();
  expect(await write(inexact, exact)).toMatchObject([
    { record: { key: 'k0' }, error: { code: 'RECORD_REJECTED' } },
  ]);
  expect(await compare(exact, 'null')).toEqual([]);
  expect(await compare(inexact)).toHaveLength(1);
});

describe('a table that is altered while the sink is open', () => {
  test('stores what a wider column can hold', async () => {
    const { table, write, read } = await openColumn('numeric(6,2)');
    await server.query(`ALTER TABLE ${table} ALTER c TYPE numeric(10,6)`);
    await write('0.004321');
    expect(await read()).toEqual(['0.004321']);
  });

  test('rejects what a narrower column would round', async () => {
    const { table, write } = await openColumn('numeric');
    await server.query(`ALTER TABLE ${table} ALTER c TYPE numeric(6,2)`);
    expect(await write('0.004321')).toHaveLength(1);
  });

  test.each(['ADD d int NOT NULL', 'DROP c'])('rejects no record after %s', async (change) => {
    const { table, write } = await openColumn('text');
    await server.query(`ALTER TABLE ${table} ${change}`);
    await expect(write('1')).rejects.toMatchObject({ code: 'TARGET_INVALID' });
  });
});

test("a trigger's own error code rejects only its row", async () => {
  const { table, write } = await openColumn('int');
  await server.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$
      BEGIN RAISE 'no' USING ERRCODE = 'AB123'; END $$;
    CREATE TRIGGER refuse BEFORE INSERT ON ${table} FOR EACH ROW WHEN (NEW.c < 0) EXECUTE FUNCTION refuse()`);
  expect(await write('1', '-1')).toMatchObject([{ record: { key: 'k1' } }]);
});

test('PostgreSQL ends a statement that waits for a lock, also after the runner has left', async () => {
  const ending = new AbortController();
  const { table, write, read } = await openColumn('int', { timeoutMs: 3000, signal: ending.signal });
  const isWaiting = async (): Promise<boolean> =>
    (await server.query('SELECT FROM pg_locks WHERE NOT granted')).length > 0;
  const locker = new pg.Client(server.url);
  await locker.connect();
  try {
    await locker.query(`BEGIN; LOCK ${table}`);
    const failure = write('1').catch((thrown: unknown) => thrown);
    await eventually('the statement waits', isWaiting);
    ending.abort();
    expect(await failure).toMatchObject({ code: 'TARGET_FAILED' });
    await eventually('the statement has ended', async () => !(await isWaiting()));
  } finally {
    await locker.end();
  }
  expect(await read()).toEqual([]);
}, 60_000);

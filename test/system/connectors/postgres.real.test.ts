import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { Sink, SinkRecord, SinkSession } from '../../../src/contract/connectors/sink.ts';
import { PostgresSink } from '../../../src/connectors/sinks/postgres.ts';
import { Postgres } from '../../tools/postgres.ts';
import { createRecord, describeSink, WRONG_SECRET } from '../../integration/connectors/sinks/sink.suite.ts';

const server = new Postgres();
beforeAll(() => server.start(), 90_000);
afterAll(() => server.stop());

let tables = 0;
const nameTable = (): string => `t${++tables}`;

describeSink('postgres', {
  storesCheckpoint: true,
  canScan: true,
  createTarget() {
    const to = { type: 'postgres', url: server.url, table: nameTable() };
    return Promise.resolve({
      to,
      toWithWrongSecret: { ...to, url: server.url.replace(server.password, WRONG_SECRET) },
      rejectedValue: 'a\0b',
      async read() {
        const missingTables = await server.query('SELECT WHERE to_regclass($1) IS NULL', [to.table]);
        if (missingTables.length > 0) {
          return new Map();
        }
        const text = `SELECT bucket || ':' || key AS id, value FROM ${to.table}`;
        const rows = await server.query<{ id: string; value: unknown }>(text);
        return new Map(rows.map(({ id, value }) => [id, value]));
      },
    });
  },
  async interrupt(during) {
    await server.kill();
    await during().finally(() => server.start());
  },
});

const sinks: Sink[] = [];
afterEach(() => Promise.all(sinks.splice(0).map(async (sink) => sink.close?.())));

async function open(table: string, columns?: string[], url = server.url) {
  const sink = new PostgresSink({ type: 'postgres', url, table, columns });
  sinks.push(sink);
  const fence = { scope: 'cluster', token: 1 };
  const sinkSession = {
    connector: 'c',
    fence,
    isTakeover: false,
    timeoutMs: 30_000,
    signal: new AbortController().signal,
  };
  const checkpoint = await sink.open(sinkSession as SinkSession);
  const write = (...records: SinkRecord[]) => sink.write({ records, checkpoint: 'next' });
  return { sink, checkpoint, write };
}

async function createTable(columns: string): Promise<string> {
  const table = nameTable();
  await server.query(`CREATE TABLE ${table} (${columns})`);
  return table;
}

const KEY = 'bucket text, key text, PRIMARY KEY (bucket, key)';

const record = (key: string, value?: SinkRecord['value'], expiresAt?: number): SinkRecord =>
  createRecord(key, value, { bucket: 'b', expiresAt });

describe('the default table', () => {
  test('stores JSON, bytes, the version and the expiry', async () => {
    const table = nameTable();
    const { sink, write } = await open(`public.${table}`);
    const records = [record('a', '"1"', 1234), record('b', new Uint8Array([0, 255])), record('c', null)];
    await write(...records);
    const empty = { bucket: 'b', version: 'v1', value: null, bytes: null, expires_at: null };
    expect(await server.query(`SELECT * FROM ${table} ORDER BY key`)).toEqual([
      { ...empty, key: 'a', value: '"1"', expires_at: new Date(1234) },
      { ...empty, key: 'b', bytes: Buffer.from([0, 255]) },
      { ...empty, key: 'c' },
    ]);
    expect(await sink.compare(records)).toEqual([]);
    const changed = [record('a', '"1"', 1235), record('b', 'a\0'), record('c'), record('\0', 1)];
    // A record without a value is a delete. That of `c` differs from the table, and that of `d` does not.
    expect(await sink.compare([...changed, record('d')])).toEqual(
      changed.map((change) => ({ record: change, isMissing: change.key === '\0' })),
    );
  });

  test('rejects a key with NUL and a lone surrogate, and accepts the delete of such a key', async () => {
    const { write } = await open(nameTable());
    const rejected = await write(record('\0', 1), record('ok', 1), record('s', '\ud800'));
    expect(rejected?.map((rejection) => rejection.record.key)).toEqual(['\0', 's']);
    expect(await write(record('\0'))).toBeUndefined();
  });

  test('stores keys and values that contain line breaks', async () => {
    const table = nameTable();
    const { write } = await open(table);
    await write(record('a\nb', 'c\r\nd'), record('e', '\n'));
    expect(await server.query(`SELECT key, value FROM ${table} ORDER BY key`)).toEqual([
      { key: 'a\nb', value: 'c\r\nd' },
      { key: 'e', value: '\n' },
    ]);
  });

  test('has no checkpoint after it was dropped', async () => {
    const table = nameTable();
    const { write } = await open(table);
    await write(record('a', 1));
    expect((await open(table)).checkpoint).toBe('next');
    await server.query(`DROP TABLE ${table}`);
    expect((await open(table)).checkpoint).toBeUndefined();
  });

  test('refuses a write from an earlier connection with the same token', async () => {
    const table = nameTable();
    const earlier = await open(table);
    const later = await open(table);
    await later.write(record('a', 2), record('b', 2));
    await expect(earlier.write(record('a', 1), record('b'))).rejects.toMatchObject({
      code: 'CONNECTOR_FENCED',
    });
    expect(await server.query(`SELECT value FROM ${table}`)).toEqual([{ value: 2 }, { value: 2 }]);
  });

  test('needs no right to create tables once they exist', async () => {
    const table = nameTable();
    await open(table);
    await server.query(`CREATE USER writer PASSWORD '${server.password}'`);
    await server.query(`GRANT SELECT, INSERT, UPDATE, DELETE ON ${table}, rumeur_checkpoints TO writer`);
    const { write } = await open(table, undefined, server.url.replace('rumeur', 'writer'));
    expect(await write(record('a', 1))).toBeUndefined();
  });
});

describe("a table with the user's columns", () => {
  test('receives the listed fields, and keeps its other columns', async () => {
    const table = await createTable(`${KEY}, "Total" numeric(6, 2), items text[], raw json, id serial`);
    const { sink, write } = await open(table, ['Total', 'items', 'raw']);
    await write(record('a', { raw: [1] }));
    const latest = record('a', { Total: 9.5, items: ['tea'], id: 7, key: 'other' });
    await write(latest);
    expect(await server.query(`SELECT * FROM ${table}`)).toEqual([
      { bucket: 'b', key: 'a', Total: '9.50', items: ['tea'], raw: null, id: 1 },
    ]);
    expect(await sink.compare([latest])).toEqual([]);
  });

  test('rejects exactly the records that violate it, and writes nothing', async () => {
    const table = await createTable(`${KEY}, name varchar(3) NOT NULL UNIQUE`);
    const { write } = await open(table, ['name']);
    const rejected = await write(
      record('first', { name: 'ada' }),
      record('oversized', { name: 'grace' }),
      record('duplicate', { name: 'ada' }),
      record('good', { name: 'bob' }),
      record('null', {}),
      record('scalar', 1),
    );
    expect(rejected?.map((rejection) => rejection.record.key)).toEqual([
      'oversized',
      'duplicate',
      'null',
      'scalar',
    ]);
    expect(rejected?.[0]?.error.message).toContain('too long');
    expect(await server.query(`SELECT * FROM ${table}`)).toEqual([]);
    expect((await open(table, ['name'])).checkpoint).toBeUndefined();
  });

  test('lets a key take the unique value of a key that the same batch deletes', async () => {
    const { write } = await open(await createTable(`${KEY}, name text UNIQUE`), ['name']);
    await write(record('old', { name: 'ada' }));
    expect(await write(record('new', { name: 'ada' }), record('old'))).toBeUndefined();
  });

  test.each([
    [KEY, 'no column "name"'],
    ['bucket text, key int, name text', '"key" must have the type text'],
    [`${KEY}, name text, age int NOT NULL`, '"age" needs a default'],
    ['bucket text, key text, name text', 'no unique or exclusion constraint'],
  ])('is invalid with (%s)', async (columns, problem) => {
    const attempt = open(await createTable(columns), ['name']).then(({ write }) => write());
    await expect(attempt).rejects.toThrow(problem);
    await expect(attempt).rejects.toMatchObject({ code: 'TARGET_INVALID' });
  });
});

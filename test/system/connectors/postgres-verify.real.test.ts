/** The comparison of the PostgreSQL sink accepts what the writer stores, and reports what a faulty one would. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Postgres } from '../../tools/postgres.ts';
import { createTextRecord, SinkFixture } from '../../integration/connectors/sinks/sink.suite.ts';

const server = new Postgres({ extra_float_digits: '0', timezone: 'Asia/Tokyo' });
beforeAll(async () => {
  await server.start();
  await server.query(`CREATE DOMAIN price AS numeric(6,2); CREATE DOMAIN prices AS price[];
    CREATE TYPE pair AS (a price, b text[]); CREATE TYPE mood AS ENUM ('good', 'bad')`);
});
afterAll(() => server.stop());

const fixture = new SinkFixture({
  createTarget: () => Promise.resolve({ to: {}, read: () => Promise.resolve(new Map()) }),
});
let tables = 0;

async function openTable(type: string) {
  const table = `t${++tables}`;
  await server.query(`CREATE TABLE ${table} (bucket text, key text, c ${type}, PRIMARY KEY (bucket, key))`);
  const { sink } = await fixture.open({}, { type: 'postgres', url: server.url, table, columns: ['c'] });
  return { sink, table };
}

/** Each record has the field `c` twice. The second one, whose name is escaped, must win. */
const toRecords = (fields: readonly string[]) =>
  fields.map((field, i) => createTextRecord(`k${i}`, `{"c": 0, "other": "\\ud800", "\\u0063": ${field}}`));

/** For each type, the JSON texts of values that differ from each other. */
const VALUES = Object.entries({
  smallint: ['1', '"2"', '3.0', '-1e2'],
  bigint: ['9007199254740992', '9007199254740993'],
  numeric: ['0.1', '0.10000000000000000001', '1E+400', '"NaN"'],
  real: ['0.1', '1.2345678', '"Infinity"', '-0'],
  float8: ['0.3', '0.30000000000000004', '1e300'],
  money: ['1234.5', '"-2"'],
  boolean: ['true', '"no"'],
  text: ['""', '"null"', '"a"', '"A"', '"a "', '1.10', 'true', '{"b":1,"a":[]}', '"\\\\\\"1\\n$1é😀\\\\"'],
  'varchar(3)': ['"a"', '"a "', '12'],
  'char(3)': ['"a"', '"abc"'],
  name: ['"a"'],
  '"char"': ['"a"'],
  bytea: ['"\\\\x00FF"', '"tea"'],
  'bit(3)': ['"101"', '100'],
  uuid: ['"A0EEBC999C0B4EF8BB6D6BB9BD380A11"'],
  inet: ['"127.0.0.1"', '"0::1/64"'],
  point: ['"1, 2"', '"(1,3)"'],
  int4range: ['"[1,2]"', '"empty"'],
  tsvector: ['"b a"'],
  xml: ['"<a/>"'],
  mood: ['"good"', '"bad"'],
  json: ['"1"', '1', '{"b":1,"a":null}', '{"b":1}'],
  jsonb: ['{"__proto__":1}', '{}', '[9007199254740993]', '[9007199254740992]'],
  date: ['"2030-01-02"', '"2030-01-03T00:00:00Z"', '"Jan 4, 2030"', '"infinity"'],
  timestamp: ['"2030-01-02 10:00"', '"2030-01-02 10:00 PM"', '"Wed, 02 Jan 2030 11:00:00 GMT"'],
  timestamptz: ['"2030-01-02 10:00"', '"2030-01-02T10:00:00.000001Z"', '"2030-01-02 10:00 EST"'],
  time: ['"10:00"', '"10:00 pm"', '"11:00:00.5Z"', '"24:00"'],
  timetz: ['"10:00+02"', '"10:00-02"', '"10:00"'],
  interval: ['"P1D"', '"24 hours"', '1.5'],
  prices: ['[]', '[1.5]', '[1.5,null]', '"{2,3}"', '[[1,2],[3,4]]', '[1,2,3,4]', '[[1,2,3,4]]'],
  'text[]': ['["a","b"]', '["b","a"]', '["NULL"]', '[null]', '[1,{"a":[2]}]', '"{}"'],
  'jsonb[]': ['[{"a":1},"b",null]', '[[1],[2]]', '"{1,2}"'],
  'timestamp[]': ['["2030-01-02T10:00:00Z","2030-01-02 10:00"]'],
  'box[]': ['["0,0,1,1"]', '"{(1,1),(0,0);(2,2),(0,0)}"'],
  pair: ['{}', '{"a":1}', '{"a":1,"b":["x","y"]}', '{"a":1,"b":["y","x"]}'],
  'pair[]': ['[]', '[{"a":1},{"a":2}]', '[{"a":2},{"a":1}]', '[null]'],
});

test.each(VALUES)('a column of type %s equals its own field, and no other', async (type, values) => {
  const { sink } = await openTable(type);
  const fields = [...values, 'null'];
  expect(await sink.write({ checkpoint: '1', records: toRecords(fields) })).toBeUndefined();
  expect(await sink.compare?.(toRecords(fields))).toEqual([]);
  for (let shift = 1; shift < fields.length; shift++) {
    const others = [...fields.slice(shift), ...fields.slice(0, shift)];
    expect(await sink.compare?.(toRecords(others))).toHaveLength(fields.length);
  }
});

test.each([
  ['timestamp', '2030-01-02 10:00 EST'],
  ['timestamp', '2030-01-02 10:00 PM +02'],
  ['timestamp', '2030-01-02 10:00+09'],
  ['timestamp', '2030-01-02 10:00 GMT+2'],
  ['date', '2030-01-02 00:00 America/New_York'],
  ['time', '10:00 PST'],
  ['time', '2030-01-02 10:00'],
  ['timetz', '2030-01-02 10:00+02'],
  ['name', 'n'.repeat(64)],
])('a column of type %s drops a part of %s, which both sides notice', async (type, text) => {
  const { sink, table } = await openTable(type);
  const records = toRecords([JSON.stringify(text)]);
  await server.query(`INSERT INTO ${table} VALUES ($1, 'k0', $2)`, [records[0]?.bucket, text]);
  expect(await sink.compare?.(records)).toMatchObject([{ isMissing: false }]);
  expect(await sink.write({ checkpoint: '1', records })).toHaveLength(1);
});

test.each(['[]', '1', 'null'])('a row of NULLs equals an empty object, but not %s', async (json) => {
  const { sink } = await openTable('text');
  const records = [createTextRecord('k', '{}')];
  await sink.write({ checkpoint: '1', records });
  expect(await sink.compare?.(records)).toEqual([]);
  expect(await sink.compare?.([createTextRecord('k', json)])).toHaveLength(1);
});

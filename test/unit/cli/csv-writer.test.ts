import { describe, expect, test } from '@jest/globals';
import Papa from 'papaparse';
import { formatCsvPages } from '../../../cli/import-export/csv-writer.ts';
import type { ImportRecord } from '../../../cli/import-export/record-format.ts';
import fc from '../../tools/properties.ts';
import { problem, read, readChunks, row, toStream } from '../../tools/read-records.ts';

describe.each([
  ['csv', ','],
  ['tsv', '\t'],
] as const)('an export as %s', (format, delimiter) => {
  /** Each entry is a key and its value, in a page of its own. */
  async function write(entries: [string, unknown][], names = ['id']): Promise<string> {
    const pages = entries.map(([key, value]) => [{ bucket: 'default', key, json: JSON.stringify(value) }]);
    const file = { format, keyField: { names, prefix: '' }, namesBuckets: false };
    const output = await Array.fromAsync(formatCsvPages(toStream(pages), file));
    return output.map(({ text }) => text).join('');
  }

  test('has a byte order mark, and the columns of all records', async () => {
    const text = await write([
      ['1', { total: -4 }],
      ['2', { customer: 'Zoé', total: 5 }],
    ]);
    const expected = '\uFEFFid,total,customer,rumeurTypes: id=key total=json\r\n1,-4,,\r\n2,5,Zoé,\r\n';
    expect(text).toBe(expected.replaceAll(',', delimiter));
  });

  test('has no cell that starts a formula', async () => {
    const texts = ['=1+1', '+1', '-1+1', '@SUM(1,1)', ' =1', '\t=1', '＝1'];
    const text = await write([
      ['=id', { id: '=id', ...Object.fromEntries(texts.map((each) => [each, each])) }],
    ]);
    const escaped = texts.map((each) => `'${each}`);
    expect(Papa.parse(text.trim(), { delimiter }).data).toEqual([
      ['id', ...escaped],
      ["'=id", ...escaped],
    ]);
  });

  test('is read back without options, whatever its names and values contain', async () => {
    const pieces = ['a', '"', ',', ';', '\t', '\r', '\n', ' ', "'", '=', '-1', '\uFEFF', '\n1,b,c', '\n1\tb'];
    const cell = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 4 });
    const filled = cell.filter((text) => text !== '');
    const rows = fc.array(fc.tuple(cell, filled, cell), { minLength: 1, maxLength: 3 });
    const property = fc.property(fc.oneof(fc.constant('a'), filled), rows, async (name, cells) => {
      const records = cells.map(([a, id, b]) => ({ [name]: a, id, b }));
      const text = await write(records.map((record) => [record.id, record]));
      expect(await read(format, text, 'id')).toEqual(records.map(row));
    });
    const examples = [
      ['a', [['', '0', 'x\n1,b,c\td']]],
      ['a', [['a', 'id', 'b']]],
      ['a', [['b', 'id', 'a']]],
    ];
    await fc.assert(property, { numRuns: 60, examples });
  });

  test('splits a key into the columns that a record lacks', async () => {
    const text = await write([['lyon:12:30', { n: '1' }]], ['city', 'time']);
    expect(text).toContain(['\r\nlyon', '12:30', '1'].join(delimiter));
    expect(await read(format, text, ['city', 'time'])).toEqual([
      { number: 2, key: 'lyon:12:30', value: '{"n":"1"}' },
    ]);
    expect(await read(format, text, 'city')).toEqual([row({ time: '12:30', n: '1' })]);
  });

  test('is read back with its types, and without the fields that a record lacks', async () => {
    const name = fc.constantFrom('a', 'a b', 'a%20b', '', '=a', 'a=json', '"');
    const lookalike = fc.constantFrom('', '1', '-1', 'true', 'TRUE', 'null', '{}', '"a"', '\uD800');
    const field = fc.oneof(lookalike, fc.jsonValue({ maxDepth: 1 }));
    const id = fc.constantFrom(undefined, Number, String);
    const values = fc.array(fc.tuple(id, fc.dictionary(name, field, { maxKeys: 3 })), {
      minLength: 1,
      maxLength: 4,
    });
    const property = fc.property(values, async (drawn) => {
      const records = drawn.map(([toId, fields], i): [string, unknown] => [
        String(i),
        JSON.parse(JSON.stringify({ ...fields, id: toId?.(i) })),
      ]);
      const rows = (await readChunks(format, [Buffer.from(await write(records))], 'id')) as ImportRecord[];
      expect(rows.map(({ key, value }) => [key, JSON.parse(value) as unknown])).toEqual(records);
    });
    await fc.assert(property, { numRuns: 100 });
  });

  test('keeps the digits of a number, and the edits in a spreadsheet', async () => {
    const text =
      'id,paid,n,rumeurTypes: gone=json n=json paid=json\n1,TRUE,12345678901234567890.10,\n2,,n/a,\n3,,n/a,n=text\n';
    expect(await read(format, text.replaceAll(',', delimiter), 'id')).toEqual([
      { number: 2, key: '1', value: '{"id":"1","paid":true,"n":12345678901234567890.10}' },
      problem(3, '2', 'write n=text'),
      row({ id: '3', n: 'n/a' }),
    ]);
  });

  test.each([
    [5, 'is no object'],
    [['a'], 'is no object'],
    [{ rumeurTypes: '' }, 'reserves'],
  ])('is refused for the value %j', async (value, message) => {
    await expect(write([['7', value]])).rejects.toThrow(message);
  });

  test.each([
    ['a.b', { a: { b: '7' } }],
    ['_id', { _id: { $oid: '7' } }],
  ])('is refused if no column would have the key %s', async (name, value) => {
    await expect(write([['7', value]], [name])).rejects.toThrow('nested');
  });
});

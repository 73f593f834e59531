import { describe, expect, test } from '@jest/globals';
import Papa from 'papaparse';
import { formatCsvPages } from '../../../cli/import-export/csv-writer.ts';
import fc from '../../tools/properties.ts';
import { read, row, toStream } from '../../tools/read-records.ts';

describe.each([
  ['csv', ','],
  ['tsv', '\t'],
] as const)('an export as %s', (format, delimiter) => {
  /** Each entry is a key and its value, in a page of its own. */
  async function write(entries: [string, object][], names = ['id']): Promise<string> {
    const pages = entries.map(([key, value]) => [{ bucket: 'default', key, json: JSON.stringify(value) }]);
    const file = { format, keyField: { names, prefix: '' }, namesBuckets: false };
    const output = await Array.fromAsync(formatCsvPages(toStream(pages), file, () => undefined));
    return output.map(({ text }) => text).join('');
  }

  test('has a byte order mark, and the columns of all records', async () => {
    const text = await write([
      ['1', { total: -4 }],
      ['2', { customer: 'Zoé', total: 5 }],
    ]);
    expect(text).toBe('\uFEFFid,total,customer\r\n1,-4,\r\n2,5,Zoé\r\n'.replaceAll(',', delimiter));
  });

  test('has no cell that starts a formula', async () => {
    const texts = ['=1+1', '+1', '-1+1', '@SUM(1,1)', ' =1', '\t=1', '＝1'];
    const text = await write([['=id', Object.fromEntries(texts.map((each) => [each, each]))]]);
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
    expect(await read(format, text, ['city', 'time'])).toEqual([
      { number: 2, key: 'lyon:12:30', value: '{"city":"lyon","time":"12:30","n":"1"}' },
    ]);
  });

  test.each([
    ['a.b', { a: { b: '7' } }],
    ['_id', { _id: { $oid: '7' } }],
  ])('is refused if no column would have the key %s', async (name, value) => {
    await expect(write([['7', value]], [name])).rejects.toThrow('nested');
  });
});

import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { problem, read, readChunks, row } from '../../tools/read-records.ts';

const CLEAN = [row({ id: '1', name: 'Ana' }), row({ id: '2', name: 'Bo' })];

describe('a file gives the records of a clean one', () => {
  test.each([
    ['a space after each comma', 'id, name\n1, Ana\n2, Bo\n'],
    ['aligned columns', ' id  | name \r\n  1  | Ana  \r\n  2  | Bo   \r\n'],
    ['spaces around quotes', '"id", "name" \n "1" , "Ana"\n"2", "Bo" \r\n'],
    ['padded tabs from Windows', 'id\tname\r\n1 \t Ana\r\n2\t Bo \r\n'],
    ['padded tabs under a padded header', 'id\t name\n1\t Ana\n2\t Bo\n'],
    ['unused columns', ',id,,name,,\n,1,,Ana,,\n,2,,Bo\n'],
    ['a last delimiter in every row', 'id;name\n1;Ana;\n2;Bo;\n'],
    ['empty rows', '\r\n;\r\nid;name\r\n1;Ana\r\n ; \r\n"";""\r\n2;Bo\r\n;\r\n'],
    ['the sep= line of Excel', 'sep=~\r\nid~name\r\n1~Ana\r\n2~Bo\r\n'],
    ['the #TYPE line of PowerShell', '#TYPE System.Object\r\n"id","name"\r\n"1","Ana"\r\n"2","Bo"\r\n'],
    ['the key column in capitals', 'ID,name\n1,Ana\n2,Bo\n'],
  ])('with %s', async (_layout, text) => {
    expect(await read('csv', text, 'id')).toEqual(CLEAN);
  });

  test.each([
    ['a title', 'Clients, north, 2024\n\nid;name\n1;Ana\n2;Bo\n', 'line 3 is the header'],
    ['a repeated header', 'id,name\n1,Ana\nID,Name\n2,Bo\n', 'line 3 repeats the header'],
    ['a second file', '\uFEFF"id","name"\r\n1,Ana\r\n\uFEFF"id","name"\r\n2,Bo\r\n', 'line 3 repeats'],
  ])('with %s, and says what it skips', async (_layout, text, note) => {
    expect(await read('csv', text, 'id')).toEqual([expect.stringContaining(`note: ${note}`), ...CLEAN]);
  });
});

test.each([
  [
    'a cell that only looks like the key column',
    'code,name\nID,Indonesia\n',
    'looks like the header: "code"',
  ],
  ['a second table in another order', 'id,name\n1,Ana\nname,id\nBo,2\n', 'line 3 starts a table'],
  ['a second file with other columns', 'id,name\n1,Ana\n\uFEFFid,city\n2,Nice\n', 'line 3 starts a table'],
  ['only empty lines', '\n\n', 'only empty lines'],
])('a file with %s is refused', async (_layout, text, message) => {
  await expect(read('csv', text, 'id')).rejects.toThrow(message);
});

test('a missing key column is reported with the names below the title', async () => {
  await expect(read('csv', '\nClients\ncode;name\n1;Ana\n', 'id')).rejects.toMatchObject({
    hint: expect.stringMatching(/Found: "code", "name"$/),
  });
});

test('quotes keep spaces, and a line break in a name', async () => {
  expect(await read('csv', 'id,"a\nb "\n" 1"," x, "" , y "\n', 'id')).toEqual([
    { number: 3, key: ' 1', value: JSON.stringify({ id: ' 1', 'a\nb ': ' x, " , y ' }) },
  ]);
});

test('a value in a column without a name is stored or reported', async () => {
  expect(await read('csv', ',id,\n0,1,\n1,2,x\n', 'id')).toEqual([
    row({ '': '0', id: '1' }),
    problem(3, '2', 'column 3 has a value, but no name'),
  ]);
});

test('an extra delimiter in only one row is a mistake', async () => {
  expect(await read('csv', 'id,name,note\n1,Ana,jr,\n2,Bo,\n', 'id')).toContainEqual(
    problem(2, '1', 'found 4'),
  );
});

test('a last row of totals is pointed out', async () => {
  expect(await read('csv', 'id,n\n1,2\nTotal,2\n', 'id')).toContainEqual(
    expect.stringContaining('note: line 3 looks like a row of totals'),
  );
});

describe('a key of several columns', () => {
  test('joins them in the order of the options', async () => {
    expect(await read('csv', 'Year,country\n2024,FR\n,DE\n', ['country', 'year'])).toEqual([
      { number: 2, key: 'FR:2024', value: '{"year":"2024","country":"FR"}' },
      problem(3, undefined, '"year" is empty'),
    ]);
  });

  test('also works in JSON', async () => {
    expect(await read('ndjson', '{"a":{"b":"x"},"n":1}\n{"n":2}\n', ['n', 'a.b'])).toEqual([
      expect.objectContaining({ key: '1:x' }),
      problem(2, undefined, 'field "a.b"'),
    ]);
  });

  test('is suggested for a list of names', async () => {
    await expect(read('csv', 'a,b c\n', 'a,b c')).rejects.toMatchObject({
      hint: expect.stringContaining('--key a --key "b c"'),
    });
  });
});

describe('an export of 0.1.0 keeps its apostrophes and spaces', () => {
  const record = { id: '1 ', a: "'=1+1", b: ' x', c: '\u00a0y\u00a0' };

  test('in CSV', async () => {
    expect(await read('csv', `id,a,b,c\n"1 ",'=1+1," x",\u00a0y\u00a0\n`, 'id')).toEqual([
      expect.stringContaining('note: line 2 has an apostrophe'),
      row(record),
    ]);
  });

  test('in TSV', async () => {
    expect(await read('tsv', `id\ta\tb\tc\n${Object.values(record).join('\t')}\n`, 'id')).toEqual([
      expect.stringContaining('note: line 2 has spaces'),
      expect.stringContaining('note: line 2 has an apostrophe'),
      row(record),
    ]);
  });
});

describe('after the first lines, which the reader takes at once', () => {
  const start = Buffer.from(`id,a\n${' '.repeat(2 ** 16)}\n`);

  test('the records do not depend on the chunks', async () => {
    const piece = fc.constantFrom('a', '1', '"', ',', ' ', '\n', '\r\n', '\n1,', '""');
    const property = fc.property(fc.array(piece, { maxLength: 20 }), async (pieces) => {
      const bytes = Buffer.from(`1,x\n${pieces.join('')}\n`);
      const whole = await readChunks('csv', [start, bytes], 'id');
      const singleBytes = [...bytes].map((byte) => Uint8Array.of(byte));
      expect(await readChunks('csv', [start, ...singleBytes], 'id')).toEqual(whole);
    });
    await fc.assert(property, { numRuns: 50 });
  });

  test('a row that is too long costs only itself', async () => {
    const filler = Array<Buffer>(65).fill(Buffer.alloc(2 ** 20, 'x'));
    const chunks = [start, Buffer.from('1,'), ...filler, Buffer.from('x\n2,b\n')];
    expect(await readChunks('csv', chunks, 'id')).toEqual([
      problem(3, undefined, 'longer than'),
      { number: 4, key: '2', value: '{"id":"2","a":"b"}' },
    ]);
  });
});

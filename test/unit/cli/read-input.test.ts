import { describe, expect, test } from '@jest/globals';
import Papa from 'papaparse';
import { DuplicateKeys } from '../../../cli/import-export/duplicate-keys.ts';
import fc, { anyCharacter } from '../../tools/properties.ts';
import { problem, read, row } from '../../tools/read-records.ts';

describe('CSV', () => {
  test('handles a BOM, quoted line breaks, blank lines and mixed line ends', async () => {
    const text = '\uFEFF"id",note\r\n01,"two\r\nlines, ""quoted"""\r\n\r\n2,5" é\n3,\r\n';
    expect(await read('csv', text, 'id')).toEqual([
      { number: 2, key: '01', value: JSON.stringify({ id: '01', note: 'two\r\nlines, "quoted"' }) },
      { number: 5, key: '2', value: JSON.stringify({ id: '2', note: '5" é' }) },
      { number: 6, key: '3', value: '{"id":"3","note":""}' },
    ]);
  });

  test.each([';', '\t', '|'])('finds the delimiter %j', async (delimiter) => {
    const text = ['price', 'id\n1,5', 'a\n'].join(delimiter);
    expect(await read('csv', text, 'id')).toEqual([
      { number: 2, key: 'a', value: '{"price":"1,5","id":"a"}' },
    ]);
  });

  test('refuses a number as the key column, because the first row is then a record', async () => {
    await expect(read('csv', '1,Ada\n2,Bob\n', '1')).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
      hint: expect.stringContaining('add a first line that names the columns'),
    });
  });

  test('reads lines that end with a carriage return alone', async () => {
    expect(await read('csv', 'id\r"a\n"\rb\r', 'id')).toMatchObject([
      { key: 'a\n' },
      { number: 3, key: 'b' },
    ]);
  });

  test('names each bad row, and the lines that a misplaced quote swallows', async () => {
    const text = 'id,note\na\nb,1,2\n,empty\nc,"open\nd,"closed"\ne,fine\n';
    expect(await read('csv', text, 'id')).toEqual([
      problem(2, 'a', 'expected 2 fields, found 1'),
      problem(3, 'b', 'found 3'),
      problem(4, undefined, '"id" is empty'),
      problem(5, 'c', 'lines 5 to 6 were skipped'),
      expect.objectContaining({ number: 7, value: '{"id":"e","note":"fine"}' }),
    ]);
  });

  test.each([
    ['in a quoted field', 'a,"te', problem(2, 'a', 'not closed')],
    ['between fields', 'a', problem(2, 'a', 'found 1')],
    ['in the last field', 'a,te', expect.objectContaining({ value: '{"id":"a","note":"te"}' })],
  ])('names a file that is cut off %s', async (_place, line, record) => {
    expect(await read('csv', `id,note\n${line}`, 'id')).toEqual([
      expect.stringContaining('may be cut off'),
      record,
    ]);
  });

  test.each([
    ['name;age\n', 'no column "id"'],
    ['id,a,a\n', 'two columns "a"'],
    ['id,"a\n1,2\n', 'quote'],
  ])('refuses the header %j', async (text, message) => {
    await expect(read('csv', text, 'id')).rejects.toThrow(message);
  });

  test('keeps a byte order mark inside the file, and drops half a line break at its end', async () => {
    expect(await read('csv', 'id\r\n\uFEFFa\r\nb\r', 'id')).toMatchObject([{ key: '\uFEFFa' }, { key: 'b' }]);
  });

  test('reads any cells back', async () => {
    const cell = fc.oneof(
      fc.string({ unit: anyCharacter, maxLength: 5 }),
      fc.string({ unit: fc.constantFrom('"', ',', '\r', '\n', ' ') }),
    );
    const property = fc.property(
      fc.array(fc.tuple(cell, cell), { maxLength: 3 }),
      fc.constantFrom('\n', '\r\n'),
      async (pairs, newline) => {
        const records = pairs.map(([a, b], i) => ({ id: `k${i}`, a: a.toWellFormed(), b: b.toWellFormed() }));
        const text = Papa.unparse([['id', 'a', 'b'], ...records.map(Object.values)], { newline }) + newline;
        // An apostrophe before a formula stays in its cell, and also gets a note.
        const items = await read('csv', text, 'id');
        expect(items.filter((item) => typeof item !== 'string' || !item.startsWith('note: '))).toMatchObject(
          records.map((record) => ({ value: JSON.stringify(record) })),
        );
      },
    );
    await fc.assert(property, {
      numRuns: 50,
      examples: [
        [[['', '\r']], '\r\n'],
        [[['', "'\r"]], '\n'],
      ],
    });
  });
});

describe('quoting', () => {
  const toTsv = (titles: string[]): string =>
    `id\ttitle\n${titles.map((title, i) => `${i}\t${title}\r\n`).join('')}`;
  const toRows = (titles: string[]) => titles.map((title, i) => row({ id: `${i}`, title }));

  test.each([
    [['"Blue" Harbour', 'b']],
    [['"Open End', 'b', 'Single 12"']],
    [['"Heroes"', '5" nail']],
    [['"', '"']],
  ])('TSV keeps the quotes of %j, and says so', async (titles) => {
    const warning = expect.stringMatching(/^line 2: .*--quoting csv/);
    expect(await read('tsv', toTsv(titles), 'id')).toEqual([warning, ...toRows(titles)]);
    expect(await read('tsv', toTsv(titles), 'id', { quoting: 'none' })).toEqual(toRows(titles));
  });

  test('TSV is unquoted if the header or the caller says so', async () => {
    expect(await read('tsv', '"id"\t"title"\n0\t"a"\n', 'id')).toEqual(toRows(['a']));
    expect(await read('tsv', toTsv(['"a"']), 'id', { quoting: 'csv' })).toEqual(toRows(['a']));
  });

  test('TSV from a spreadsheet may have a line break in any column', async () => {
    expect(await read('tsv', 'id\ta\tb\n0\t"x\ny"\tz\n', 'id')).toEqual([
      row({ id: '0', a: 'x\ny', b: 'z' }),
    ]);
  });

  test('two stray quotes in TSV do not merge fields', async () => {
    expect(await read('tsv', 'id\ta\tb\n0\t"x\t12"\n', 'id')).toContainEqual(
      row({ id: '0', a: '"x', b: '12"' }),
    );
  });

  test('two stray quotes in CSV merge rows only on request', async () => {
    const text = 'id,title\n0,"a\n1,b"\n';
    expect(await read('csv', text, 'id')).toEqual([problem(2, '0', 'look like rows')]);
    expect(await read('csv', text, 'id', { quoting: 'none' })).toEqual(toRows(['"a', 'b"']));
    expect(await read('csv', text, 'id', { quoting: 'csv' })).toEqual(toRows(['a\n1,b']));
    expect(await read('csv', 'id,title\n0,"a\nLyon, France"\n', 'id')).toEqual(toRows(['a\nLyon, France']));
  });
});

describe('short rows', () => {
  const text = 'id,a,b\n1,x\n2,y\n3\n';
  const padded = [row({ id: '1', a: 'x', b: '' }), row({ id: '2', a: 'y', b: '' })];

  test('get empty fields and one warning, unless they have no delimiter', async () => {
    expect(await read('csv', text, 'id')).toEqual([
      expect.stringMatching(/^line 2: .*2 rows/),
      ...padded,
      problem(4, '3', '--allow-short-rows'),
    ]);
  });

  test('are all accepted on request', async () => {
    const records = await read('csv', text, 'id', { allowsShortRows: true });
    expect(records).toEqual([...padded, row({ id: '3', a: '', b: '' })]);
  });

  test('are refused where the file may be cut off', async () => {
    expect(await read('csv', 'id,a,b\n1,x', 'id')).toContainEqual(problem(2, '1', 'found 2'));
  });
});

describe('encodings', () => {
  const readAs = (encoding: string | undefined, bytes: Buffer) => read('csv', bytes, 'id', { encoding });
  const toBytes = (text: string): Buffer => Buffer.from(text, 'latin1');

  test.each([
    ['latin1', 'é€', toBytes('id\n\xe9\x80\n')],
    ['shift_jis', 'ポ', toBytes('id\n\x83\x7c\n')],
    [undefined, '🎓', Buffer.from('\uFEFFid\n🎓\n', 'utf16le')],
    ['utf-16', 'é', Buffer.from('\uFEFFid\né\n', 'utf16le').swap16()],
  ])('the label %s reads %s', async (label, id, bytes) => {
    expect(await readAs(label, bytes)).toEqual([row({ id })]);
  });

  test.each([
    [undefined, 'line 1 is not valid utf-8', 'id,ann\xe9e\n1,2\n'],
    [undefined, 'line 3 is not valid utf-8', 'id\n\xc3\xa9\n\xe9t\n'],
    ['utf-32', '"utf-32" is not supported', 'id\n'],
    ['shift_jis', 'not valid shift_jis', 'id\n\x83'],
  ])('the label %s fails with: %s', async (label, message, text) => {
    await expect(readAs(label, toBytes(text))).rejects.toThrow(message);
  });

  test.each(['json', 'ndjson'] as const)('%s can be two joined files in UTF-16', async (format) => {
    const bytes = Buffer.from('\uFEFF{"id":"é"}\r\n\uFEFF{"id":"\uFFFD"}\r\n', 'utf16le');
    expect(await read(format, bytes, 'id')).toEqual([row({ id: 'é' }), row({ id: '\uFFFD' })]);
  });
});

describe('JSON', () => {
  test.each([
    ['a.b.c', '{"a":{"b":{"c":7}}}'],
    ['a.b', '{"a":{"b":1},"a.b":7}'],
    ['_id.$oid', '{"_id":{"$oid":"7"}}'],
    ['_id', '{"_id":{"$oid":"7"}}'],
    ['_id', '{"_id":{"$numberLong":"7"}}'],
  ])('finds the key %s in %s', async (name, value) => {
    expect(await read('json', `[${value}]`, name)).toEqual([{ number: 1, key: '7', value }]);
  });

  test('does not take a part of a compound id as the key', async () => {
    const records = await read('json', '[{"_id":{"$oid":"7","b":"8"}}]', '_id');
    expect(records).toEqual([problem(1, undefined, 'no string or number')]);
  });

  test('reads a sequence of records, as mongoexport writes it', async () => {
    expect(await read('json', '{"id":1}\n{\n "id": "}",\n "a": {}\n}\n', 'id')).toEqual([
      { number: 1, key: '1', value: '{"id":1}' },
      { number: 2, key: '}', value: '{"id":"}","a":{}}' },
    ]);
    await expect(read('json', '{"id":1}\n{"id":', 'id')).rejects.toThrow('cut off in line 2');
    await expect(read('json', '{"id":1} x', 'id')).rejects.toThrow('outside a record');
  });

  test('an array gives records with their lines, and keeps every digit', async () => {
    const text =
      '\uFEFF[\n {"id": 12345678901234567890, "s": "],\\\\"},\n {"id": "é",\n  "n": [1.10]}, 7, {"id": null}\n]\n';
    expect(await read('json', text, 'id')).toEqual([
      { number: 2, key: '12345678901234567890', value: '{"id":12345678901234567890,"s":"],\\\\"}' },
      { number: 3, key: 'é', value: '{"id":"é","n":[1.10]}' },
      problem(4, undefined, 'field "id" of 7'),
      problem(4, undefined, 'of {"id":null}'),
    ]);
  });

  test('an object gives its members in order', async () => {
    expect(await read('json', '{ "b": 1.10, "1": [ ],\n"": 2, "__proto__": "x" }')).toEqual([
      { number: 1, key: 'b', value: '1.10' },
      { number: 1, key: '1', value: '[]' },
      problem(2, '', 'must not be empty'),
      { number: 2, key: '__proto__', value: '"x"' },
    ]);
  });

  test('an empty array has no records', async () => {
    expect(await read('json', ' [ ] ', 'id')).toEqual([]);
  });

  test.each(['[]', '1', '{"a":1', '{"a":1,}', '{,}', '{"a":1]', '{"a":1} x', '{"a" 1}', '{"a":1 "b":2}'])(
    '%j is not an object',
    async (text) => {
      await expect(read('json', text)).rejects.toThrow('is not a JSON object');
    },
  );

  test('an array that is cut off names the line', async () => {
    await expect(read('json', '[{"id":1},\n{"id":', 'id')).rejects.toThrow('cut off in line 2');
  });
});

test('NDJSON can have plain records too', async () => {
  expect(await read('ndjson', '{"id":1}\nnot JSON\n', 'id')).toEqual([
    { number: 1, key: '1', value: '{"id":1}' },
    problem(2, undefined, 'JSON'),
  ]);
});

test('a JSON array in place of NDJSON is named', async () => {
  expect(await read('ndjson', '[\n{"id":1}\n]\n', 'id')).toContainEqual(
    problem(1, undefined, '--format json'),
  );
});

test('each duplicate key is found with the previous line that has it', () => {
  const keys = new DuplicateKeys();
  for (const [line, key] of [
    [9, 'a'],
    [10, 'a '],
    [11, 'a'],
    [100, 'a'],
  ] as const) {
    keys.add(key, line);
  }
  expect([...keys.list()]).toEqual([
    { key: 'a', line: 11, earlierLine: 9 },
    { key: 'a', line: 100, earlierLine: 11 },
  ]);
  keys.close();
});

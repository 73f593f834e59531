import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { LineSplitter, type InputLine } from '../../../cli/import-export/line-splitter.ts';

function split(chunks: readonly string[], maxLength?: number): InputLine[] {
  const splitter = new LineSplitter(maxLength);
  const lines = chunks.flatMap((chunk) => splitter.push(chunk));
  return [...lines, ...splitter.end()];
}

const texts = (lines: readonly InputLine[]) =>
  lines.map(({ number, text, problem }) => [number, text ?? problem]);

describe('LineSplitter', () => {
  test('numbers lines from 1, and skips empty lines without disturbing the numbering', () => {
    expect(texts(split(['a\n\n  \nb\r\nc']))).toEqual([
      [1, 'a'],
      [4, 'b'],
      [5, 'c'],
    ]);
    expect(split([''])).toEqual([]);
    expect(split(['a\n'])).toHaveLength(1);
  });

  test('splits only at line feeds', () => {
    expect(texts(split(['a\u2028b\u0085c\u000bd\n']))).toEqual([[1, 'a\u2028b\u0085c\u000bd']]);
  });

  test('removes a byte order mark at the start of each line', () => {
    expect(texts(split(['\uFEFFa\n\uFEFFb']))).toEqual([
      [1, 'a'],
      [2, 'b'],
    ]);
  });

  test('reports an oversized line and continues', () => {
    const lines = split(['short\n', 'x'.repeat(8), 'y'.repeat(8), 'z\nnext\n'], 10);
    expect(texts(lines)).toEqual([
      [1, 'short'],
      [2, 'longer than 10 characters'],
      [3, 'next'],
    ]);
  });

  test('returns the same lines for any chunk boundaries', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: 'grapheme' })), fc.array(fc.nat(40)), (parts, cuts) => {
        const text = parts.join('\n');
        const chunks: string[] = [];
        let from = 0;
        for (const cut of cuts) {
          chunks.push(text.slice(from, from + cut));
          from += cut;
        }
        expect(split([...chunks, text.slice(from)])).toEqual(split([text]));
      }),
    );
  });
});

import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import fc from '../../tools/properties.ts';
import { LineSplitter, type InputLine } from '../../../cli/import-export/line-splitter.ts';

function split(chunks: readonly (string | Uint8Array)[], maxBytes?: number): InputLine[] {
  const splitter = new LineSplitter(maxBytes);
  const lines = chunks.flatMap((chunk) =>
    splitter.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk),
  );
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

  test('removes a byte order mark only at the start of the input', () => {
    expect(texts(split(['\uFEFFa\n\uFEFFb']))).toEqual([
      [1, 'a'],
      [2, '\uFEFFb'],
    ]);
  });

  test('reports a line that is not UTF-8 and keeps the other lines', () => {
    const bytes = Buffer.concat([Buffer.from('a\nb\n'), Buffer.of(0xc3, 0x28, 0x0a), Buffer.from('é\nd')]);
    expect(texts(split([bytes]))).toEqual([
      [1, 'a'],
      [2, 'b'],
      [3, expect.stringMatching(/^not UTF-8.*--encoding/)],
      [4, 'é'],
      [5, 'd'],
    ]);
  });

  test('reports an oversized line and continues', () => {
    const lines = split(['short\n', 'x'.repeat(8), 'y'.repeat(8), 'z\nnext\n'], 10);
    expect(texts(lines)).toEqual([
      [1, 'short'],
      [2, 'longer than 10 bytes'],
      [3, 'next'],
    ]);
  });

  test('returns the same lines for any chunk boundaries', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: 'grapheme' })), fc.array(fc.nat(40)), (parts, cuts) => {
        const bytes = Buffer.from(parts.join('\n'));
        const chunks: Uint8Array[] = [];
        let from = 0;
        for (const cut of cuts) {
          chunks.push(bytes.subarray(from, from + cut));
          from += cut;
        }
        expect(split([...chunks, bytes.subarray(from)])).toEqual(split([bytes]));
      }),
    );
  });
});

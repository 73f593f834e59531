import { expect } from '@jest/globals';
import type { FileFormat } from '../../cli/import-export/files.ts';
import { type InputOptions, readInput } from '../../cli/import-export/read-input.ts';

export async function* toStream<T>(items: Iterable<T>): AsyncGenerator<T> {
  for (const item of items) yield await Promise.resolve(item);
}

/** Returns what `import` reads from the chunks: records, warnings, and notes that start with `note: `. */
export async function readChunks(
  format: FileFormat,
  chunks: Iterable<Uint8Array>,
  key?: string | string[],
  options: Partial<InputOptions> = {},
): Promise<unknown[]> {
  const results: unknown[] = [];
  const keyField = key === undefined ? undefined : { names: [key].flat(), prefix: '' };
  const limits = { valueBytes: 1000, valueDepth: 10 };
  const warn = (text: string) => results.push(text);
  const note = (text: string) => results.push(`note: ${text}`);
  const input = { file: 'input', format, keyField, limits, warn, note, ...options };
  for await (const { entries } of readInput(input, toStream(chunks))) results.push(...entries);
  return results;
}

/** Like `readChunks`. It fails if small chunks give another result than one large chunk. */
export async function read(
  format: FileFormat,
  content: string | Buffer,
  key?: string | string[],
  options: Partial<InputOptions> = {},
): Promise<unknown[]> {
  const bytes = Buffer.from(content);
  const whole = await readChunks(format, [bytes], key, options);
  const singleBytes = [...bytes].map((byte) => Uint8Array.of(byte));
  expect(await readChunks(format, singleBytes, key, options)).toEqual(whole);
  return whole;
}

export const row = (fields: object) => expect.objectContaining({ value: JSON.stringify(fields) });

export const problem = (number: number, key: string | undefined, text: string) => ({
  number,
  key,
  problem: expect.stringContaining(text),
});

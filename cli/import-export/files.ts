import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { fileError } from '../../src/backup/targets/atomic-file.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { ignoreUndeletable } from '../../src/storage/optional-file-features.ts';

export const FORMATS = ['ndjson', 'json', 'csv', 'tsv'] as const;
export type FileFormat = (typeof FORMATS)[number];

export const isTabular = (format: FileFormat): boolean => format === 'csv' || format === 'tsv';

/** The file name that means stdin or stdout. */
export const STDIO = '-';

/** @throws RumeurError `ARGUMENT_INVALID` for an unknown format or file extension */
export function detectFormat(file: string, named: string | undefined): FileFormat {
  if (named !== undefined) {
    const format = FORMATS.find((candidate) => candidate === named);
    if (format !== undefined) return format;
    throw new RumeurError('ARGUMENT_INVALID', `unknown format ${JSON.stringify(named)}`, {
      hint: 'use --format ndjson, --format json, --format csv or --format tsv',
    });
  }
  const extension = extname(file).toLowerCase();
  if (extension === '.json') return 'json';
  if (extension === '.csv') return 'csv';
  if (extension === '.tsv') return 'tsv';
  if (file === STDIO || extension === '.ndjson' || extension === '.jsonl') return 'ndjson';
  throw new RumeurError('ARGUMENT_INVALID', `cannot detect the format of ${file} from its extension`, {
    hint: 'add --format ndjson (one record per line), --format json, --format csv or --format tsv',
  });
}

/**
 * Returns the size in bytes, or `undefined` if the file is not a regular file.
 * @throws RumeurError `ARGUMENT_INVALID` if the file cannot be read
 */
export async function getFileSize(file: string): Promise<number | undefined> {
  try {
    const info = await stat(file);
    if (info.isDirectory()) {
      throw new RumeurError('ARGUMENT_INVALID', `${file} is a directory`, {
        hint: 'pass the path of a file',
      });
    }
    return info.isFile() ? info.size : undefined;
  } catch (cause) {
    throw fileError(`cannot read ${file}`, cause);
  }
}

export async function* readChunks(file: string): AsyncGenerator<Uint8Array> {
  const stream = file === STDIO ? process.stdin : createReadStream(file, { highWaterMark: 256 * 1024 });
  try {
    for await (const chunk of stream) yield chunk as Uint8Array;
  } catch (cause) {
    throw fileError(`cannot read ${file === STDIO ? 'stdin' : file}`, cause);
  }
}

/**
 * Reads up to `length` bytes from the start of a stream. Returns those bytes, and a replacement stream that
 * starts again from the first byte.
 */
export async function peek(
  source: AsyncGenerator<Uint8Array>,
  length: number,
): Promise<{ head: Buffer; chunks: AsyncGenerator<Uint8Array> }> {
  let head = Buffer.alloc(0);
  while (head.length < length) {
    const next = await source.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  async function* replay(): AsyncGenerator<Uint8Array> {
    yield head;
    yield* source;
  }
  return { head: head.subarray(0, length), chunks: replay() };
}

/**
 * Copies stdin or a pipe to a temporary file, so that it can be read twice. The caller must call `remove`.
 */
export async function spoolToFile(
  source: AsyncIterable<Uint8Array>,
): Promise<{ file: string; remove: () => Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'rumeur-import-'));
  const file = join(folder, 'spool');
  const remove = (): Promise<void> => rm(folder, { recursive: true, force: true }).catch(ignoreUndeletable);
  try {
    await pipeline(source, createWriteStream(file));
  } catch (cause) {
    await remove();
    throw fileError('cannot copy the input to a temporary file', cause);
  }
  return { file, remove };
}

import { createReadStream, createWriteStream, type WriteStream } from 'node:fs';
import { lstat, mkdtemp, open, realpath, rename, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, extname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { RumeurError } from '../../src/model/base/errors.js';

export const FORMATS = ['ndjson', 'json'] as const;
export type FileFormat = (typeof FORMATS)[number];

/** Stdin or stdout, whichever it is. */
export const STDIO = '-';

/** @throws RumeurError `ARGUMENT_INVALID` for an unknown format, or a file name that does not tell */
export function detectFormat(file: string, named: string | undefined): FileFormat {
  if (named !== undefined) {
    const format = FORMATS.find((one) => one === named);
    if (format !== undefined) return format;
    throw new RumeurError('ARGUMENT_INVALID', `unknown format ${JSON.stringify(named)}`, {
      hint: 'write --format ndjson or --format json',
    });
  }
  const extension = extname(file).toLowerCase();
  if (extension === '.json') return 'json';
  if (file === STDIO || extension === '.ndjson' || extension === '.jsonl') return 'ndjson';
  throw new RumeurError('ARGUMENT_INVALID', `the name of ${file} does not tell its format`, {
    hint: 'add --format ndjson (one {"key": ..., "value": ...} a line) or --format json (one object)',
  });
}

/** Bytes in a regular file. @throws RumeurError `ARGUMENT_INVALID` for what cannot be read */
export async function getFileSize(file: string): Promise<number | undefined> {
  try {
    const info = await stat(file);
    if (info.isDirectory())
      throw new RumeurError('ARGUMENT_INVALID', `${file} is a folder`, { hint: 'name a file' });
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
 * Returns the first `length` bytes of a stream, or all of a shorter one, and a stream that still has them.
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

/** What can be read once, such as stdin or a pipe, as a file that can be read twice; `remove` when done. */
export async function spoolToFile(
  source: AsyncIterable<Uint8Array>,
): Promise<{ file: string; remove: () => Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'rumeur-import-'));
  const file = join(folder, 'spool');
  const remove = (): Promise<void> => rm(folder, { recursive: true, force: true });
  try {
    await pipeline(source, createWriteStream(file));
  } catch (cause) {
    await remove();
    throw fileError('cannot keep what is read in a temporary file', cause);
  }
  return { file, remove };
}

/**
 * A file that appears under its name only when it is complete. What a link leads to is replaced, and not the link; what is
 * no regular file, such as a pipe or a device, is written into.
 */
export class AtomicFile {
  /** As the user named it. */
  readonly #name: string;
  /** Where it goes in the end; `undefined` where it is written in place. */
  readonly #path: string | undefined;
  readonly #temporary: string;
  readonly #stream: WriteStream;
  #failure: Error | undefined;

  private constructor(name: string, path: string | undefined, temporary: string, stream: WriteStream) {
    this.#name = name;
    this.#path = path;
    this.#temporary = temporary;
    this.#stream = stream;
    stream.on('error', (error) => (this.#failure = error));
  }

  /** @throws RumeurError `ARGUMENT_INVALID` when the folder cannot be written to */
  static async create(name: string): Promise<AtomicFile> {
    try {
      const { path, mode } = await resolveOutputPath(name);
      if (path === undefined) {
        const handle = await open(name, 'w');
        return new AtomicFile(name, undefined, name, handle.createWriteStream());
      }
      const temporary = join(dirname(path), `.${basename(path)}.${process.pid}.tmp`);
      const handle = await open(temporary, 'wx');
      if (mode !== undefined) await handle.chmod(mode);
      return new AtomicFile(name, path, temporary, handle.createWriteStream({ flush: true }));
    } catch (cause) {
      throw fileError(`cannot write ${name}`, cause);
    }
  }

  /** Resolves when there is room for more. @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
  async write(text: string): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#stream.write(text, (error) => (error ? reject(error) : resolve()));
    }).catch((cause: unknown) => {
      throw fileError(`cannot write ${this.#name}`, cause);
    });
  }

  /** Puts the file in its place. @throws RumeurError as `write` */
  async finish(): Promise<void> {
    try {
      await new Promise<void>((resolve, reject) => {
        this.#stream.once('close', () => (this.#failure === undefined ? resolve() : reject(this.#failure)));
        this.#stream.end();
      });
      if (this.#path !== undefined) await rename(this.#temporary, this.#path);
    } catch (cause) {
      throw fileError(`cannot write ${this.#name}`, cause);
    }
  }

  /** Leaves nothing behind; what stood under the name stays. */
  async discard(): Promise<void> {
    this.#stream.destroy();
    if (this.#path !== undefined) await rm(this.#temporary, { force: true });
  }
}

/** The path of the regular file that is to be replaced, with its rights, or made; none where something else stands. */
async function resolveOutputPath(name: string): Promise<{ path?: string; mode?: number }> {
  const link = await lstat(name).catch(() => undefined);
  if (!link) return { path: name };
  const found = await stat(name).catch(() => undefined);
  return found?.isFile() === true ? { path: await realpath(name), mode: found.mode & 0o777 } : {};
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or folder',
  EACCES: 'no permission',
  EISDIR: 'a folder, not a file',
  ENOSPC: 'the disk is full',
};

function fileError(what: string, cause: unknown): RumeurError {
  if (cause instanceof RumeurError) return cause;
  const { code = '', message } = cause as NodeJS.ErrnoException;
  const kind = code === 'ENOSPC' ? 'DISK_FULL' : code === 'EIO' ? 'DISK_FAILED' : 'ARGUMENT_INVALID';
  return new RumeurError(kind, `${what}: ${REASONS[code] ?? message}`, { cause });
}

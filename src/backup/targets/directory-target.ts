import { createReadStream } from 'node:fs';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { getErrorCode } from '../../storage/disk-errors.ts';
import { flushDirectory } from '../../storage/optional-file-features.ts';
import { AtomicFile, fileError, parseTemporaryName } from './atomic-file.ts';
import { BACKUP_EXTENSION } from './backup-name.ts';
import type { Target } from './target.ts';
import { PRIVATE_FOLDER_MODE } from '../../model/base/file-modes.ts';

/** Stores files in a local directory, which the first write creates. */
export class DirectoryTarget implements Target {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  locate(name: string): string {
    return join(this.#path, name);
  }

  async list(): ReturnType<Target['list']> {
    const files = [];
    for (const name of await this.#listNames()) {
      const info = await stat(this.locate(name)).catch((cause: unknown) => {
        // Another process may have removed the file since the directory was read.
        if (getErrorCode(cause) === 'ENOENT') return undefined;
        if (!name.endsWith(BACKUP_EXTENSION)) return undefined;
        // If the list omitted this backup, a restore would silently take an older one.
        throw fileError(`cannot read ${this.locate(name)}`, cause);
      });
      if (info?.isFile()) files.push({ name, size: info.size, storedAt: info.mtime.getTime() });
    }
    return files;
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    try {
      yield* createReadStream(this.locate(name), { highWaterMark: 256 * 1024 });
    } catch (cause) {
      throw fileError(`cannot read ${this.locate(name)}`, cause);
    }
  }

  async write(name: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      const created = await mkdir(this.#path, { recursive: true, mode: PRIVATE_FOLDER_MODE });
      if (created !== undefined) await flushDirectory(dirname(created));
    } catch (cause) {
      throw fileError(`cannot create the directory ${this.#path}`, cause);
    }
    const file = await AtomicFile.create(this.locate(name));
    try {
      for await (const chunk of bytes) await file.write(chunk);
      await file.finish();
    } catch (error) {
      await file.discard();
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    await rm(this.locate(name), { force: true }).catch((cause: unknown) => {
      throw fileError(`cannot remove ${this.locate(name)}`, cause);
    });
  }

  async listPartial(): ReturnType<Target['listPartial']> {
    const names = await this.#listNames();
    return names.flatMap((temporary) => {
      const name = parseTemporaryName(temporary);
      return name === undefined ? [] : { name, remove: () => this.remove(temporary) };
    });
  }

  async #listNames(): Promise<string[]> {
    return readdir(this.#path).catch((cause: unknown) => {
      if (getErrorCode(cause) === 'ENOENT') return [];
      throw fileError(`cannot list ${this.#path}`, cause);
    });
  }
}

/**
 * The folder `shared` of a data directory. Its lock elects the owner, and its one file has the owner's address.
 * The store's own lock cannot elect the owner, because a peer releases it while it recovers from a disk failure.
 */
import { constants, open, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { PROTOCOL_18 } from '../../contract/operations/protocol-18-options.ts';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { getErrorCode } from '../../storage/disk-errors.ts';
import { type DirectoryLock, lockDirectory } from '../../storage/lock/directory-lock.ts';
import { directoryError, makeDirectory } from '../../storage/open-store.ts';
import { PRIVATE_FILE_MODE, PRIVATE_FOLDER_MODE } from '../../model/base/file-modes.ts';

/** A release also deletes files, and a disk that hangs must not keep `close` from ending. */
const MAX_RELEASE_MS = 2_000;

const ownerRecord = z.object({
  pid: z.number(),
  /** The owner's private port on loopback. */
  port: z.number(),
  /** Proves to the owner that a process can read the data directory. */
  secret: z.string(),
  /** Authenticates the owner to the other processes, because any program can take its port after a crash. */
  proof: z.string(),
  config: z.record(z.string(), z.string()),
  /** The owner's newest peer protocol. */
  protocol: z.number().default(PROTOCOL_18),
});
const ownerFile = z.object({ directoryId: z.string(), owner: ownerRecord });

export type OwnerRecord = z.infer<typeof ownerRecord>;

/** All methods throw `CONFIG_INVALID`, `DISK_FULL` or `DISK_FAILED` if the folder cannot be used. */
export class SharedDirectory {
  readonly #path: string;
  readonly #ownerFile: string;

  constructor(dataDir: string) {
    this.#path = join(dataDir, 'shared');
    // The name has no extension, because nodemon restarts an application when a JSON file changes.
    this.#ownerFile = join(this.#path, 'owner');
  }

  /** Creates the folder if it is missing. Returns an id that is the same for every path that leads to it. */
  async ensure(): Promise<string> {
    try {
      await makeDirectory(this.#path, PRIVATE_FOLDER_MODE);
      const { dev, ino } = await stat(this.#path, { bigint: true });
      return `${dev}-${ino}`;
    } catch (error) {
      throw directoryError(error, this.#path);
    }
  }

  /** Returns `undefined` if the lock is taken. */
  async tryLock(): Promise<DirectoryLock | undefined> {
    await this.ensure();
    try {
      const lock = await lockDirectory(this.#path);
      return { ...lock, release: () => waitAtMost(lock.release(), MAX_RELEASE_MS) };
    } catch (error) {
      if (error instanceof RumeurError && error.code === 'IN_USE') return undefined;
      throw directoryError(error, this.#path);
    }
  }

  /** Call it only with the lock. It overwrites the file in place, so that a takeover needs no free space. */
  async writeOwner(owner: OwnerRecord): Promise<void> {
    const text = JSON.stringify({ directoryId: await this.ensure(), owner });
    try {
      const file = await open(this.#ownerFile, constants.O_WRONLY | constants.O_CREAT, PRIVATE_FILE_MODE);
      try {
        await file.writeFile(text);
        await file.truncate(Buffer.byteLength(text));
      } finally {
        await file.close();
      }
    } catch (error) {
      throw directoryError(error, this.#path);
    }
  }

  /** Returns the last owner, which may have ended since. */
  async readOwner(): Promise<OwnerRecord | undefined> {
    const directoryId = await this.ensure();
    try {
      const text = await readFile(this.#ownerFile, 'utf8');
      const { data } = ownerFile.safeParse(JSON.parse(text));
      // A copy of a data directory must not lead to the owner of the original.
      return data?.directoryId === directoryId ? data.owner : undefined;
    } catch (error) {
      const isBeingWritten = error instanceof SyntaxError || getErrorCode(error) === 'ENOENT';
      if (isBeingWritten) return undefined;
      throw directoryError(error, this.#path);
    }
  }
}

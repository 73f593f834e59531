import { constants, type FileHandle, open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import process from 'node:process';
import { codeOf } from '../errors.js';
import { inUse, toPid } from './in-use.js';

/** Of <fcntl.h> on macOS and the BSDs: opens and takes flock's exclusive lock in one. Node has no name for it. */
const O_EXLOCK = 0x20;

/** On macOS and the BSDs: a kernel lock on the file `lock`. Sockets would not do, as a full queue refuses like a dead one. */
export async function holdFile(directory: string): Promise<() => Promise<void>> {
  const path = join(directory, 'lock');
  const { O_RDWR, O_CREAT, O_NONBLOCK } = constants;
  try {
    const file = await open(path, O_RDWR | O_CREAT | O_NONBLOCK | O_EXLOCK, 0o644);
    await notePid(file);
    return () => file.close();
  } catch (error) {
    if (codeOf(error) !== 'EAGAIN') throw error;
    throw inUse(directory, toPid(await readFile(path, 'latin1').catch(() => '')));
  }
}

/** For people alone: the lock holds without it, also on a disk that has no room for it. */
async function notePid(file: FileHandle): Promise<void> {
  try {
    await file.truncate();
    await file.write(`${process.pid}\n`, 0);
  } catch {
    return;
  }
}

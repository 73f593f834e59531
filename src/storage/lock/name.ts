import { createHash } from 'node:crypto';
import { realpath } from 'node:fs/promises';
import { codeOf } from '../errors.js';
import { inUse } from './in-use.js';
import { askForLife, end, live } from './liveness-socket.js';

/** On Windows: a named pipe, which the system gives to one process at a time. */
export async function holdPipe(directory: string): Promise<() => Promise<void>> {
  const path = (await realpath(directory)).toLowerCase();
  return await holdName(`\\\\.\\pipe\\rumeur-${createHash('sha256').update(path).digest('hex')}`, directory);
}

/**
 * Holds a name that the kernel keeps outside of all file systems.
 * @throws RumeurError `IN_USE` when somebody else has it
 */
export async function holdName(name: string, directory: string): Promise<() => Promise<void>> {
  try {
    const server = await live(name);
    return () => end(server);
  } catch (error) {
    if (codeOf(error) !== 'EADDRINUSE') throw error;
    // The name was taken when we tried, whatever has become of its holder since.
    const { pid } = await askForLife(name).catch(() => ({ pid: undefined }));
    throw inUse(directory, pid);
  }
}

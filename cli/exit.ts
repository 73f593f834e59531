/**
 * Ends the process although a disk hangs. `process.exit` alone waits for each thread that is blocked in a file
 * operation, and no signal handler runs meanwhile.
 */
import { isMainThread } from 'node:worker_threads';

const FILE_REQUEST = /^(FSReq|CloseReq|FileHandleCloseReq)/;

let isForced = false;

/** Exits without waiting for any file operation. */
export function forceExit(code: number): never {
  isForced = true;
  process.exit(code);
}

/** Makes each exit skip the pending file operations. Later `exit` listeners must be prepended. */
export function exitDespiteHungDisk(): void {
  if (!isMainThread) return;
  process.once('exit', (code) => {
    // Node.js does not list every operation, so a forced exit does not ask.
    const mayBlock = isForced || process.getActiveResourcesInfo().some((name) => FILE_REQUEST.test(name));
    if (mayBlock) endAllThreads(code);
  });
}

/**
 * Replaces this program with one that exits at once. Unlike SIGKILL, that keeps the exit code, and also works
 * in the first process of a container, which cannot kill itself.
 */
function endAllThreads(code: number): void {
  try {
    process.execve?.(process.execPath, [process.execPath, '--eval', `process.exit(${code})`], {});
  } catch {
    // Windows lacks the call, and the permission model can forbid it. The process then exits as usual.
  }
}

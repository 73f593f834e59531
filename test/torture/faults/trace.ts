import type { Problem } from '../run/suite.ts';
import { readSyscalls } from '../tools/strace.ts';

/** The analysis of one case's trace. */
export interface TraceReport {
  /** Whether the fault was injected. */
  readonly isHit: boolean;
  readonly problems: readonly Problem[];
}

/** The calls that can flush. A write flushes if its descriptor has `O_DSYNC`. */
const SYNCS = new Set(['fdatasync', 'fsync', 'sync_file_range', 'pwritev', 'pwrite64']);
const WRITABLE = /O_RDWR|O_WRONLY/;

/**
 * Checks that the store never trusts a file handle after an error. The kernel reports a failed write-back
 * only once, so a second flush that succeeds proves nothing (Rebello et al., "Can Applications Recover from
 * fsync Failures?", 2020).
 */
export function checkTrace(trace: string, dataFiles: ReadonlySet<string>, acks: string): TraceReport {
  const problems: Problem[] = [];
  const failed = new Map<string, string>();
  let isHit = false;
  /**
   * `isBroken` is set when a system call on a data file fails, and cleared when a new file handle is opened.
   * `isReported` is set if the peer rejects a write while `isBroken` is true.
   */
  let isBroken = false;
  let isReported = false;
  for (const { name, text } of readSyscalls(trace)) {
    const isInjected = text.includes('(INJECTED)') || text.includes('(DELAYED)');
    isHit ||= isInjected;
    if (isReported && text.includes(`<${acks}>, "ack `)) {
      problems.push({
        kind: 'ack-after-error',
        text: `acknowledged before a new handle was opened: ${text}`,
      });
    }
    if (isBroken && text.includes(`<${acks}>, "no `)) isReported = true;
    const quotedPath = /"([^"]*)"/.exec(text)?.[1] ?? '';
    const opensForWriting = name === 'openat' && WRITABLE.test(text);
    if (opensForWriting && dataFiles.has(quotedPath)) {
      isBroken = false;
      isReported = false;
    }
    // strace prints a call on a file handle as `name(fd<path>`.
    const handle = /^\w+\((\d+)<([^>]*)>/.exec(text);
    if (!handle) continue;
    const [, fd = '', path = ''] = handle;
    if (dataFiles.has(path) && text.includes('= -1 ')) isBroken = true;
    if (name === 'close') {
      failed.delete(fd);
    } else if (SYNCS.has(name)) {
      const earlier = failed.get(fd);
      if (earlier !== undefined) {
        problems.push({ kind: 'sync-retried', text: `${path}: ${earlier}, then ${text}` });
      }
      if (text.includes('= -1 ')) failed.set(fd, text);
    }
  }
  return { isHit, problems };
}

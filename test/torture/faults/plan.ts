import { readSyscalls } from '../tools/strace.ts';

/** A fault injected into one system call. */
export interface SyscallFault {
  /**
   * What the store is doing when the fault occurs. The stages are opening a new store, opening an existing
   * store, and committing writes followed by a close.
   */
  readonly stage: FaultStage;
  readonly call: string;
  /** The file name within the store's directory; empty for the directory itself. */
  readonly file: string;
  /** Which occurrence of the call fails, counted per thread from 1. */
  readonly nth: number;
  readonly error: string;
  /** If true, all later calls fail too, until strace detaches. */
  readonly isLasting: boolean;
}

export type FaultStage = 'commit' | 'open new' | 'open used';

const ERRORS = ['EIO', 'ENOSPC'];
/** The calls that wait for the disk. A commit uses `pwritev` on a descriptor with `O_DSYNC`. */
const SYNCS = new Set(['fdatasync', 'fsync', 'pwritev']);
/** The errors to inject into specific system calls. All other calls use `ERRORS`. */
const OWN_ERRORS: Readonly<Record<string, readonly string[]>> = {
  mmap: ['ENOMEM'],
  openat: ['EIO', 'ENOSPC', 'EMFILE'],
  read: ['EIO'],
  pread64: ['EIO'],
};
/** System calls that never fail because of a disk fault. */
const HARMLESS = new Set(['close', 'lseek', 'fcntl', 'fstatfs', 'statfs']);
/** Flush delay of a slow disk, in microseconds. It is shorter than the write timeout. */
const SLOW_US = 2_000_000;
/** Flush delay of a hanging disk, in microseconds. It is longer than the write timeout. */
const HANG_US = 9_000_000;
const ONCE = new Set(['slow', 'hang']);

/**
 * Counts the system calls in the trace of a dry run, keyed by `call file`. Each count is the maximum over all
 * threads.
 */
export function countCalls(trace: string, directory: string): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { thread, name, text } of readSyscalls(trace)) {
    const file = parseFileName(text, directory);
    if (file === undefined || HARMLESS.has(name)) continue;
    const key = `${name} ${file} ${thread}`;
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  const maxCounts = new Map<string, number>();
  for (const [key, count] of counts) {
    const [name = '', file = ''] = key.split(' ');
    maxCounts.set(`${name} ${file}`, Math.max(count, maxCounts.get(`${name} ${file}`) ?? 0));
  }
  return maxCounts;
}

/** Returns the name of the file that a call operates on. */
function parseFileName(text: string, directory: string): string | undefined {
  const at = text.indexOf(directory);
  if (at < 0) return undefined;
  // The path ends at a quote, an angle bracket or a comma.
  const rest = /^[^">,]*/.exec(text.slice(at + directory.length))?.[0] ?? '';
  if (rest === '') return '';
  if (rest.startsWith('/')) return rest.slice(1);
  return undefined;
}

/** Lists one fault for each combination of system call and possible error. */
export function listFaults(stage: FaultStage, counts: ReadonlyMap<string, number>): SyscallFault[] {
  const faults: SyscallFault[] = [];
  for (const [key, count] of counts) {
    const [call = '', file = ''] = key.split(' ');
    const errors = [...(OWN_ERRORS[call] ?? ERRORS)];
    if (SYNCS.has(call)) {
      errors.push('slow');
      if (stage === 'commit') errors.push('hang');
    }
    for (let nth = 1; nth <= count; nth++) {
      for (const error of errors) {
        const canLast = stage === 'commit' && !ONCE.has(error);
        const fault = { stage, call, file, nth, error };
        faults.push({ ...fault, isLasting: false });
        if (canLast) faults.push({ ...fault, isLasting: true });
      }
    }
  }
  return faults;
}

export function formatFault({ stage, call, file, nth, error, isLasting }: SyscallFault): string {
  const parts = [stage, call, file || '.', nth, error];
  if (isLasting) parts.push('lasting');
  return parts.join('/');
}

export function parseFault(name: string): SyscallFault {
  const [stage = '', call = '', file = '', nth = '', error = '', lasting] = name.split('/');
  return {
    stage: stage as FaultStage,
    call,
    file: file === '.' ? '' : file,
    nth: Number(nth),
    error,
    isLasting: lasting !== undefined,
  };
}

/** Formats a fault as an strace `inject` expression. */
export function formatInjection({ call, nth, error, isLasting }: SyscallFault): string {
  const delays: Readonly<Record<string, string>> = {
    slow: `delay_exit=${SLOW_US}`,
    hang: `delay_exit=${HANG_US}`,
  };
  const effect = delays[error] ?? `error=${error}`;
  const when = isLasting ? `${nth}+` : nth;
  return `${call}:${effect}:when=${when}`;
}

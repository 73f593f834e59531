import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';

/**
 * The system calls to trace. They are enough to show which data reached the disk, and through which file
 * handle.
 */
const TRACED_CALLS =
  'openat,close,read,pread64,write,writev,pwrite64,pwritev,fdatasync,fsync,sync_file_range,msync,mmap,ftruncate,fallocate,lseek,rename,unlink,mkdir,fcntl,fstatfs,statfs';

export interface StraceOptions {
  /** Path of the trace file. */
  readonly output: string;
  /** Trace only calls on these files. */
  readonly paths: readonly string[];
  /** An strace fault expression, such as `fdatasync:error=EIO:when=3`. */
  readonly inject?: string;
  /** Record all written bytes in hex. */
  readonly isWhole?: boolean;
}

/** Builds the command prefix that traces a process from its start. */
export function buildStraceCommand({ output, paths, inject, isWhole }: StraceOptions): string[] {
  const format = isWhole ? ['-xx', '-s', '4000000'] : ['-s', '200'];
  const command = ['strace', '-f', '-y', ...format, '-o', output, '-e', `trace=${TRACED_CALLS}`];
  for (const path of paths) command.push('-P', path);
  if (inject !== undefined) command.push('-e', `inject=${inject}`);
  return command;
}

/** An strace that is attached to a running process. */
export class Strace {
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;

  private constructor(child: ChildProcess) {
    this.#child = child;
    this.#ended = once(child, 'close');
  }

  /** Resolves when strace has attached to all threads. */
  static async attach(pid: number, options: StraceOptions): Promise<Strace> {
    const [command, ...args] = [...buildStraceCommand(options), '-p', String(pid)];
    const child = spawn(command, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    const strace = new Strace(child);
    let text = '';
    await new Promise<void>((resolve, reject) => {
      child.stderr.setEncoding('utf8').on('data', (part: string) => {
        text += part;
        if (text.includes('attached')) resolve();
      });
      void strace.#ended.then(() => reject(new Error(`strace ended: ${text}`)));
    });
    return strace;
  }

  /** Detaches from the process, which ends fault injection. */
  async detach(): Promise<void> {
    this.#child.kill('SIGINT');
    await this.#ended;
  }

  /** Waits until the traced process has exited. */
  async end(): Promise<void> {
    await this.#ended;
  }
}

/** One completed system call in a trace. */
export interface Syscall {
  readonly thread: string;
  readonly name: string;
  /** The trace line, starting at the call's name. */
  readonly text: string;
  /** Number of system calls in the trace that had completed when this call began. */
  readonly begin: number;
}

const UNFINISHED = ' <unfinished ...>';

/** Yields the calls of a trace in order of completion. Unfinished calls are skipped. */
export function* readSyscalls(path: string): Generator<Syscall, undefined, undefined> {
  const pending = new Map<string, { text: string; begin: number }>();
  let ended = 0;
  for (const line of readFileSync(path, 'latin1').split('\n')) {
    // Each line starts with the id of its thread.
    const [, thread = '', text = ''] = /^(\d+) +(.*)$/.exec(line) ?? ['', '', ''];
    if (text.endsWith(UNFINISHED)) {
      pending.set(thread, { text: text.slice(0, -UNFINISHED.length), begin: ended });
      continue;
    }
    // A call that another thread interrupted continues as `<... name resumed>rest`.
    const [, rest] = /^<\.\.\. \w+ resumed>(.*)$/.exec(text) ?? [];
    const begun = rest === undefined ? { text, begin: ended } : pending.get(thread);
    if (!begun) continue;
    pending.delete(thread);
    const whole = rest === undefined ? text : begun.text + rest;
    const [, name] = /^(\w+)\(/.exec(whole) ?? [];
    if (name === undefined) continue;
    ended++;
    yield { thread, name, text: whole, begin: begun.begin };
  }
  return undefined;
}

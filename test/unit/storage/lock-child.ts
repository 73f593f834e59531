import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';

const SCRIPT = fileURLToPath(new URL('racer.mjs', import.meta.url));

/** One line of output from `racer.mjs`. */
export interface RacerOutput {
  readonly at: 'held' | 'released' | 'refused';
  readonly code?: string;
  readonly message?: string;
}

/** A running `racer.mjs`. */
export class LockChild {
  readonly process: ChildProcessByStdio<Writable, Readable, null>;
  readonly ended: Promise<unknown>;
  readonly #lines: AsyncIterator<string>;

  /** @param before a wrapper command, such as `unshare` */
  constructor(args: readonly string[], before: readonly string[] = []) {
    const [command = '', ...rest] = [...before, process.execPath, SCRIPT, ...args];
    this.process = spawn(command, rest, { stdio: ['pipe', 'pipe', 'ignore'] });
    this.ended = once(this.process, 'exit');
    this.#lines = createInterface({ input: this.process.stdout })[Symbol.asyncIterator]();
  }

  async next(): Promise<RacerOutput> {
    const line = await this.#lines.next();
    if (line.done === true) throw new Error('racer.mjs exited without output');
    return JSON.parse(line.value) as RacerOutput;
  }

  async release(): Promise<RacerOutput> {
    this.process.stdin.write('\n');
    return await this.next();
  }

  async kill(): Promise<void> {
    this.process.kill('SIGKILL');
    await this.ended;
  }
}

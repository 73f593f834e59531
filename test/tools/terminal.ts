import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { eventually } from './eventually.ts';
import type { CliResult } from './test-peer.ts';

/** Runs a command in its own process group and exposes its output while it runs. */
export class Terminal {
  readonly child: ChildProcessWithoutNullStreams;
  readonly ended: Promise<CliResult>;
  readonly #output = { stdout: '', stderr: '' };

  constructor([program = '', ...args]: readonly string[], cwd: string) {
    this.child = spawn(program, args, { cwd, detached: true });
    for (const stream of ['stdout', 'stderr'] as const) {
      this.child[stream].setEncoding('utf8').on('data', (text: string) => (this.#output[stream] += text));
    }
    this.ended = once(this.child, 'close').then(() => ({ code: this.child.exitCode ?? -1, ...this.#output }));
  }

  get text(): string {
    return this.#output.stdout + this.#output.stderr;
  }

  async waitForOutput(part: string): Promise<void> {
    await eventually(`the command prints '${part}'`, () => {
      if (!this.text.includes(part)) throw new Error(this.text);
      return true;
    });
  }

  async kill(): Promise<void> {
    const { pid, exitCode, signalCode } = this.child;
    const isRunning = exitCode === null && signalCode === null;
    // A negative pid addresses the whole process group.
    if (pid !== undefined && isRunning) process.kill(-pid, 'SIGKILL');
    await this.ended;
  }
}

import { spawn, type ChildProcess } from 'node:child_process';
import type { ServerAddress } from '../bench-peer.ts';

/** The servers of one rival. Position 0 is the primary or the leader. */
export interface ServerGroup {
  /** Returns the address of the server in this position, and starts that server unless it is running. */
  start(position: number): Promise<ServerAddress>;
  /** Stops one server gracefully. Only groups that take part in the catch-up scenario implement this. */
  stop?(position: number): Promise<void>;
  /** Kills all servers. */
  close(): Promise<void>;
}

const running = new Set<ChildProcess>();
// A server does not notice that the benchmark has exited, for example after an uncaught error.
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));

/** A server in a child process. */
export class ServerProcess {
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;

  constructor(program: string, args: readonly string[]) {
    this.#child = spawn(program, args, { stdio: 'ignore' });
    running.add(this.#child);
    this.#exited = new Promise((resolve) => this.#child.once('close', resolve));
    void this.#exited.then(() => running.delete(this.#child));
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Sends a signal, and waits until the process has exited. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#child.kill(signal);
    await this.#exited;
  }
}

import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type {
  ChangeArrival,
  DriverResult,
  DriverArgument,
  DriverCall,
  DriverMessage,
  DriverMethod,
} from './peer-driver.js';

const CHILD = fileURLToPath(new URL('child-main.js', import.meta.url));
const ARRIVAL_TIMEOUT_MS = 20_000;

interface PendingDriverCall {
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** The runner's handle for a peer that runs in a child process. */
export class ChildPeer {
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, PendingDriverCall>();
  readonly #exited: Promise<unknown>;
  #last = 0;
  #onArrival: (arrival: ChangeArrival) => void = () => undefined;

  /** @param profileDir The directory for a CPU profile, which is written on exit. */
  constructor(profileDir?: string) {
    const profile = profileDir === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profileDir];
    this.#child = fork(CHILD, [], { execArgv: ['--expose-gc', ...profile], serialization: 'advanced' });
    this.#exited = once(this.#child, 'exit');
    this.#child.on('message', (message) => this.#receive(message as DriverMessage));
    this.#child.on('exit', (code, signal) => {
      const error = new Error(`the peer's process exited with ${signal ?? String(code)}`);
      for (const { reject } of this.#waiting.values()) reject(error);
      this.#waiting.clear();
    });
  }

  call<M extends DriverMethod>(
    method: M,
    ...[argument]: DriverArgument<M> extends undefined ? [] : [DriverArgument<M>]
  ): Promise<DriverResult<M>> {
    const call: DriverCall = { id: ++this.#last, method, argument };
    return new Promise((resolve, reject) => {
      this.#waiting.set(call.id, { resolve: (answer) => resolve(answer as DriverResult<M>), reject });
      this.#child.send(call, (error) => error && reject(error));
    });
  }

  /**
   * Resolves to the replication delay of the next write to a watched key. Call this method before making
   * the write.
   */
  nextArrival(): Promise<ChangeArrival> {
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new Error(`no change arrived within ${ARRIVAL_TIMEOUT_MS} ms`));
      const timer = setTimeout(fail, ARRIVAL_TIMEOUT_MS).unref();
      this.#onArrival = (arrival) => {
        clearTimeout(timer);
        resolve(arrival);
      };
    });
  }

  #receive(message: DriverMessage): void {
    if ('arrival' in message) {
      this.#onArrival(message.arrival);
      return;
    }
    const waiting = this.#waiting.get(message.id);
    this.#waiting.delete(message.id);
    if ('error' in message) waiting?.reject(new Error(message.error));
    else waiting?.resolve(message.answer);
  }

  /** Closes the peer gracefully and waits for its process to exit. */
  async close(): Promise<void> {
    await this.call('close');
    await this.#exited;
  }

  /** Kills the process if it is still running. */
  async kill(): Promise<void> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) this.#child.kill('SIGKILL');
    await this.#exited;
  }
}

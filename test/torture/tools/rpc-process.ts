import type { ChildProcess } from 'node:child_process';
import { PeerProcess } from '../../../cli/demo/peer-process.ts';
import { COMPILE_CACHE_ENV } from '../../tools/compile-cache.ts';

/** Reports that a child process exited or hung. The `how` field is the signal, the exit code or `hang`. */
class ChildExitError extends Error {
  readonly how: string;

  constructor(how: string) {
    super(`the process ended: ${how}`);
    this.how = how;
  }
}

/**
 * A child process that sends one response per request. If it crashes or hangs, the request fails and the next
 * request starts a new process.
 */
export class RpcProcess {
  readonly #file: string;
  readonly #timeoutMs: number;
  #child: ChildProcess | undefined;
  /** The signal or exit code, if the process ended while no request was pending. */
  #end: string | undefined;
  /** The stderr output of the current child process. */
  log = '';

  constructor(file: string, timeoutMs: number) {
    this.#file = file;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Sends a request. Only one may be pending at a time.
   * @throws ChildExitError
   */
  request<T>(message: object): Promise<T> {
    if (this.#end !== undefined) {
      const how = this.#end;
      this.end();
      return Promise.reject(new ChildExitError(how));
    }
    this.#child ??= this.#start();
    const child = this.#child;
    return new Promise((resolve, reject) => {
      const done = (): void => {
        clearTimeout(timer);
        child.off('message', onMessage).off('exit', onExit);
      };
      const onMessage = (response: T): void => {
        done();
        resolve(response);
      };
      const died = (how: string): void => {
        done();
        this.end();
        reject(new ChildExitError(how));
      };
      const onExit = (code: number | null, signal: string | null): void => died(signal ?? String(code));
      const timer = setTimeout(() => died('hang'), this.#timeoutMs);
      child.on('message', onMessage).on('exit', onExit);
      child.send(message);
    });
  }

  #start(): ChildProcess {
    const env = { ...process.env, ...COMPILE_CACHE_ENV };
    const started = new PeerProcess([this.#file], { env, ipc: 'json', stderr: 'pipe' });
    this.log = '';
    started.readStderr((text) => (this.log += text));
    const { child } = started;
    child.on('exit', (code, signal) => {
      if (this.#child === child) this.#end = signal ?? String(code);
    });
    return child;
  }

  end(): void {
    this.#child?.kill('SIGKILL');
    this.#child = undefined;
    this.#end = undefined;
  }
}

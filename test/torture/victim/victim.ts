import { PeerProcess } from '../../../cli/demo/peer-process.ts';
import type { Status } from '../../../src/index.ts';
import { COMPILE_CACHE_ENV } from '../../tools/compile-cache.ts';
import { locateProgram, NODE } from '../tools/paths.ts';
import type { VictimCommand, Reading, VictimOptions, BurstResult } from './protocol.ts';

/** The process counts as hung if it does not respond within this many milliseconds. */
const RESPONSE_TIMEOUT_MS = 30_000;

export interface Refused {
  readonly at: 'refused';
  readonly code: string;
  readonly message: string;
}

/** How a process ended: a signal's name, or its exit code. */
export type End = NodeJS.Signals | number;

/** Controls a peer in a child process, into which tests inject faults. */
export class Victim {
  readonly ended: Promise<End>;
  log = '';
  readonly #process: PeerProcess;
  readonly #responses: unknown[] = [];
  #notify: () => void = () => undefined;
  #end: End | undefined;

  /** @param launcher command prefix, such as strace with its options */
  constructor(options: VictimOptions, launcher: readonly string[] = [], env: NodeJS.ProcessEnv = {}) {
    this.#process = new PeerProcess([locateProgram('victim/main.ts'), JSON.stringify(options)], {
      command: [...launcher, NODE],
      env: { ...process.env, ...COMPILE_CACHE_ENV, ...env },
      stdin: 'pipe',
      stderr: 'pipe',
      onOutput: (line) => {
        this.#responses.push(JSON.parse(line));
        this.#notify();
      },
    });
    this.#process.readStderr((text) => (this.log += text));
    // Ignore errors from writing to a dead process, because the `ended` promise reports the exit.
    this.#process.child.stdin?.on('error', () => undefined);
    this.ended = this.#process.closed.then(({ code, signal, description }) => {
      if (this.#process.child.pid === undefined) throw new Error(`the victim ${description}`);
      this.#end = signal ?? code ?? 0;
      this.#notify();
      return this.#end;
    });
  }

  get pid(): number {
    return this.#process.child.pid ?? 0;
  }

  get end(): End | undefined {
    return this.#end;
  }

  /** Waits for the result of opening the store. Returns `undefined` if the process died or timed out. */
  async opened(): Promise<{ at: 'open' } | Refused | undefined> {
    return (await this.#nextResponse()) as { at: 'open' } | Refused | undefined;
  }

  write(from: number, count: number): Promise<BurstResult | undefined> {
    return this.#request({ do: 'write', from, count }) as Promise<BurstResult | undefined>;
  }

  read(): Promise<Reading | undefined> {
    return this.#request({ do: 'read' }) as Promise<Reading | undefined>;
  }

  status(): Promise<Status | undefined> {
    return this.#request({ do: 'status' }) as Promise<Status | undefined>;
  }

  close(): Promise<{ closed: boolean; code?: string } | undefined> {
    return this.#request({ do: 'close' }) as Promise<{ closed: boolean; code?: string } | undefined>;
  }

  #request(command: VictimCommand): Promise<unknown> {
    this.#process.child.stdin?.write(`${JSON.stringify(command)}\n`);
    return this.#nextResponse();
  }

  async #nextResponse(): Promise<unknown> {
    const until = performance.now() + RESPONSE_TIMEOUT_MS;
    while (this.#responses.length === 0 && this.#end === undefined && performance.now() < until) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, until - performance.now());
        this.#notify = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    return this.#responses.shift();
  }

  async kill(): Promise<End> {
    await this.#process.stop('SIGKILL');
    return this.ended;
  }
}

import { fileURLToPath } from 'node:url';
import { PeerProcess } from '../../cli/demo/peer-process.ts';
import type {
  ChangeArrival,
  DriverResult,
  DriverArgument,
  DriverCall,
  DriverMessage,
  DriverMethod,
} from './peer-driver.ts';

const CHILD = fileURLToPath(new URL('child-main.ts', import.meta.url));
const ARRIVAL_TIMEOUT_MS = 20_000;

/** A method of the driver takes one argument or none. */
type ArgumentList<M extends DriverMethod> = DriverArgument<M> extends undefined ? [] : [DriverArgument<M>];

interface PendingDriverCall {
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** The runner's handle for a peer that runs in a child process. */
export class ChildPeer {
  readonly #process: PeerProcess;
  readonly #waiting = new Map<number, PendingDriverCall>();
  #lastId = 0;
  #onArrival: (arrival: ChangeArrival) => void = () => undefined;

  /** @param profileDir The directory for a CPU profile, which is written on exit. */
  constructor(profileDir?: string) {
    const profile = profileDir === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profileDir];
    this.#process = new PeerProcess(['--expose-gc', ...profile, CHILD], { ipc: 'advanced' });
    this.#process.child.on('message', (message) => this.#receive(message as DriverMessage));
    void this.#process.exited.then(({ description }) => {
      const error = new Error(`the peer's process ${description}`);
      for (const { reject } of this.#waiting.values()) reject(error);
      this.#waiting.clear();
    });
  }

  call<M extends DriverMethod>(method: M, ...args: ArgumentList<M>): Promise<DriverResult<M>> {
    const [argument] = args;
    const call: DriverCall = { id: ++this.#lastId, method, argument };
    return new Promise((resolve, reject) => {
      this.#waiting.set(call.id, { resolve: (answer) => resolve(answer as DriverResult<M>), reject });
      this.#process.child.send(call, (error) => {
        if (error) reject(error);
      });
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
    await this.#process.exited;
  }

  /** Kills the process if it is still running. */
  async kill(): Promise<void> {
    await this.#process.stop('SIGKILL');
  }
}

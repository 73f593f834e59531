/** Calls the methods of an object, the driver, in a child process. Arguments and results must be cloneable. */
import { PeerProcess } from '../../cli/demo/peer-process.ts';

/** Each method takes one argument or none. After `close`, the process exits. */
type Driver<D> = Record<keyof D, (argument: never) => Promise<unknown>> & { close(): Promise<void> };

interface DriverCall {
  readonly id: number;
  readonly method: PropertyKey;
  readonly argument: unknown;
}

type DriverMessage =
  | { readonly id: number; readonly answer: unknown }
  | { readonly id: number; readonly error: string }
  | { readonly notice: unknown };

const send = (message: DriverMessage): void => void process.send?.(message);

/** Passes a value from the child process to `onNotice` of its runner. */
export const sendNotice = (notice: unknown): void => send({ notice });

/** Answers the runner's calls in the child process. */
export function serveDriver<D extends Driver<D>>(driver: D): void {
  process.on('message', (message) => {
    const { id, method, argument } = message as DriverCall;
    driver[method as keyof D](argument as never).then(
      (answer) => {
        send({ id, answer });
        if (method === 'close') process.disconnect?.();
      },
      (error: unknown) => {
        const stack = error instanceof Error ? error.stack : undefined;
        send({ id, error: stack ?? String(error) });
      },
    );
  });
  // Exit explicitly, because a peer that was not closed keeps listening.
  process.on('disconnect', () => process.exit(0));
}

/** The runner's handle for a child process that has called `serveDriver`. */
export class DriverProcess<D extends Driver<D>> {
  readonly #process: PeerProcess;
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;
  protected onNotice: (notice: unknown) => void = () => undefined;

  /** @param profileDir The directory for a CPU profile, which is written on exit. */
  constructor(script: string, profileDir?: string) {
    const profile = profileDir === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profileDir];
    this.#process = new PeerProcess(['--expose-gc', ...profile, script], { ipc: 'advanced' });
    this.#process.child.on('message', (message) => this.#receive(message as DriverMessage));
    void this.#process.exited.then(({ description }) => {
      const error = new Error(`the peer's process ${description}`);
      for (const { reject } of this.#waiting.values()) reject(error);
      this.#waiting.clear();
    });
  }

  get pid(): number {
    return this.#process.child.pid ?? NaN;
  }

  call<M extends keyof D>(method: M, ...args: Parameters<D[M]>): Promise<Awaited<ReturnType<D[M]>>> {
    const [argument] = args as unknown[];
    return this.#send(method, argument) as Promise<Awaited<ReturnType<D[M]>>>;
  }

  #send(method: PropertyKey, argument?: unknown): Promise<unknown> {
    const call: DriverCall = { id: ++this.#lastId, method, argument };
    const pending = Promise.withResolvers<unknown>();
    this.#waiting.set(call.id, pending);
    this.#process.child.send(call, (error) => {
      if (error) pending.reject(error);
    });
    return pending.promise;
  }

  #receive(message: DriverMessage): void {
    if ('notice' in message) {
      this.onNotice(message.notice);
      return;
    }
    const waiting = this.#waiting.get(message.id);
    this.#waiting.delete(message.id);
    if ('error' in message) waiting?.reject(new Error(message.error));
    else waiting?.resolve(message.answer);
  }

  /** Closes the driver gracefully and waits for its process to exit. */
  async close(): Promise<void> {
    await this.#send('close');
    await this.#process.exited;
  }

  /** Kills the process if it is still running. */
  async kill(): Promise<void> {
    await this.#process.stop('SIGKILL');
  }
}

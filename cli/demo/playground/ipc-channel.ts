import type { EventEmitter } from 'node:events';
import { type ErrorBody, RumeurError, toRumeurError } from '../../../src/model/base/errors.ts';
import type { FaultInjector } from '../../../src/services/diagnostics/fault-injector.ts';
import type { ConfigInput } from '../../../src/config/config.ts';
import type { TracedWrite } from '../../../src/protocol/messages.ts';
import type { LinkDelays } from './link-faults.ts';

/** The start-up timeout. It is long enough to start twelve peers at once on a small machine. */
export const START_TIMEOUT_MS = 60_000;

/** Calls from the controller to a playground peer. */
export interface PeerCalls {
  open(options: {
    config: ConfigInput;
    urls: readonly string[];
    delays: LinkDelays;
    program: string;
  }): Promise<void>;
  setDelays(delays: LinkDelays): void;
  /** Makes the peer kill itself when it has prepared a transaction and has not yet sent the decision. */
  killInCommit(nothing: null): void;
  report(traced: readonly TracedWrite[]): string | undefined;
}

/** Calls from a playground peer to the controller. */
export type ControllerCalls = Pick<FaultInjector, 'injectFault' | 'gather'>;

/** The methods that one side offers to the other. Arguments and results must be JSON. */
type Calls<T> = Record<keyof T, (argument: never) => unknown>;

interface IpcRequest {
  readonly id: number;
  readonly name: string;
  readonly argument: unknown;
}

interface IpcResponse {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: ErrorBody;
}

/** A `ChildProcess` in the parent, or `process` in the child. */
interface Port extends Pick<EventEmitter, 'on'> {
  send?: ((message: object, done: (error: Error | null) => void) => boolean) | undefined;
}

/**
 * Bidirectional RPC between a process and its child. `Local` declares the methods that this process serves,
 * and `Remote` those that it can call. Each method takes one argument.
 */
export class IpcChannel<Local extends Calls<Local>, Remote extends Calls<Remote>> {
  readonly #port: Port;
  readonly #remoteName: string;
  readonly #pending = new Map<number, (response: Pick<IpcResponse, 'value' | 'error'>) => void>();
  #lastId = 0;

  /** @param remoteName the name that error messages use for the remote process */
  constructor(port: Port, remoteName: string, handlers: Local) {
    this.#port = port;
    this.#remoteName = remoteName;
    port.on('message', (message: IpcRequest | IpcResponse) => {
      if ('name' in message) void this.#respond(message, handlers);
      else this.#pending.get(message.id)?.(message);
    });
    port.on('disconnect', () => this.#rejectPending());
  }

  /**
   * Calls a method of the remote process.
   * @throws RumeurError the error that the method threw, `PEER_UNREACHABLE` if the process has exited, or
   *   `TIMEOUT`
   */
  call<Name extends keyof Remote & string>(
    name: Name,
    argument: Parameters<Remote[Name]>[0],
    timeoutMs: number,
  ): Promise<Awaited<ReturnType<Remote[Name]>>> {
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      const message = `${this.#remoteName} did not respond within ${timeoutMs} ms`;
      const onTimeout = (): void => {
        const settle = this.#pending.get(id);
        settle?.({ error: { code: 'TIMEOUT', message } });
      };
      const timer = setTimeout(onTimeout, timeoutMs);
      this.#pending.set(id, ({ value, error }) => {
        clearTimeout(timer);
        this.#pending.delete(id);
        if (error) reject(new RumeurError(error.code, error.message, error));
        else resolve(value as Awaited<ReturnType<Remote[Name]>>);
      });
      this.#send({ id, name, argument });
    });
  }

  async #respond({ id, name, argument }: IpcRequest, handlers: Local): Promise<void> {
    try {
      const value = await handlers[name as keyof Local](argument as never);
      this.#send({ id, value });
    } catch (thrown) {
      this.#send({ id, error: toRumeurError(thrown).toBody() });
    }
  }

  #send(message: IpcRequest | IpcResponse): void {
    this.#port.send?.(message, (error) => {
      if (error) this.#rejectPending();
    });
  }

  #rejectPending(): void {
    for (const settle of this.#pending.values()) {
      settle({ error: { code: 'PEER_UNREACHABLE', message: `${this.#remoteName} has exited` } });
    }
  }
}

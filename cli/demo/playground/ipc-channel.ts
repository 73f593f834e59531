import type { EventEmitter } from 'node:events';
import { type ErrorBody, RumeurError, toRumeurError } from '../../../src/model/base/errors.js';
import type { FaultInjector } from '../../../src/services/diagnostics/fault-injector.js';
import type { ConfigInput } from '../../../src/config/config.js';
import type { TracedWrite } from '../../../src/protocol/messages.js';
import type { LinkDelays } from './faulty-transport.js';

/** Twelve peers at once on a small machine take their time, milliseconds. */
export const START_TIMEOUT_MS = 60_000;

/** Calls from the controller to a playground peer. */
export interface PeerCalls {
  open(part: { config: ConfigInput; urls: readonly string[]; delays: LinkDelays }): Promise<void>;
  setDelays(delays: LinkDelays): void;
  report(traced: readonly TracedWrite[]): string | undefined;
}

/** Calls from a playground peer to the controller. */
export type ControllerCalls = Pick<FaultInjector, 'injectFault' | 'gather'>;

/** What one side does for the other. Arguments and results are JSON. */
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

/** A child process, or in it `process`. */
interface Port extends Pick<EventEmitter, 'on'> {
  send?: ((message: object, done: (error: Error | null) => void) => boolean) | undefined;
}

/** Calls either way between a process and its child. */
export class IpcChannel<Ours extends Calls<Ours>, Theirs extends Calls<Theirs>> {
  readonly #port: Port;
  readonly #other: string;
  readonly #open = new Map<number, (answer: Pick<IpcResponse, 'value' | 'error'>) => void>();
  #lastId = 0;

  /** @param other what errors call the other side */
  constructor(port: Port, other: string, ours: Ours) {
    this.#port = port;
    this.#other = other;
    port.on('message', (message: IpcRequest | IpcResponse) => {
      if ('name' in message) void this.#answer(message, ours);
      else this.#open.get(message.id)?.(message);
    });
    port.on('disconnect', () => this.#lost());
  }

  /** @throws RumeurError what the other side throws, `PEER_UNREACHABLE` when it has ended, `TIMEOUT` */
  call<Name extends keyof Theirs & string>(
    name: Name,
    argument: Parameters<Theirs[Name]>[0],
    withinMs: number,
  ): Promise<Awaited<ReturnType<Theirs[Name]>>> {
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      const message = `${this.#other} has not answered within ${withinMs} ms`;
      const late = setTimeout(() => this.#open.get(id)?.({ error: { code: 'TIMEOUT', message } }), withinMs);
      this.#open.set(id, ({ value, error }) => {
        clearTimeout(late);
        this.#open.delete(id);
        if (error) reject(new RumeurError(error.code, error.message, error));
        else resolve(value as Awaited<ReturnType<Theirs[Name]>>);
      });
      this.#send({ id, name, argument });
    });
  }

  async #answer({ id, name, argument }: IpcRequest, ours: Ours): Promise<void> {
    try {
      this.#send({ id, value: await ours[name as keyof Ours](argument as never) });
    } catch (thrown) {
      this.#send({ id, error: toRumeurError(thrown).toBody() });
    }
  }

  #send(message: IpcRequest | IpcResponse): void {
    this.#port.send?.(message, (error) => {
      if (error) this.#lost();
    });
  }

  #lost(): void {
    for (const settle of this.#open.values())
      settle({ error: { code: 'PEER_UNREACHABLE', message: `${this.#other} has ended` } });
  }
}

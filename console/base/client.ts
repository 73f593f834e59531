import { io, WebSocket as Transport } from 'socket.io-client';
import { Connection, isUnanswered } from '../../src/client/connection.js';
import type { Reply } from '../../src/contract/operation.js';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.js';
import { getOrCreate } from '../../src/model/base/collections.js';
import { clearSessionProof, getSessionProof } from './login-session.js';

const CONNECT_TIMEOUT_MS = 3_000;
const REPLY_TIMEOUT_MS = 15_000;
/** A peer that has just disconnected is not dialled for this long, in milliseconds. */
const REDIAL_DELAY_MS = 2_000;

export type Answer<T> = Reply & { readonly value: T };

/** A socket may be over before it has said so. Then the browser logs an error for what is sent; the caller hears of the end anyway. */
class WhileOpen extends Transport {
  override doWrite(...packet: Parameters<Transport['doWrite']>): void {
    if ((this.ws as WebSocket).readyState === WebSocket.OPEN) super.doWrite(...packet);
  }
}

/** The library's `Connection` to one peer, with the console's login. A call connects if necessary. */
export class Client {
  static readonly #all = new Map<string, Client>();
  readonly url: string;
  readonly #connection: Connection;
  #disconnectedAt = -Infinity;

  static at(url: string): Client {
    return getOrCreate(Client.#all, url, () => new Client(url));
  }

  private constructor(url: string) {
    this.url = url;
    this.#connection = new Connection(io, url, {
      timeoutMs: CONNECT_TIMEOUT_MS,
      socket: {
        transports: [WhileOpen],
        auth: (send) => send(url === location.origin ? { proof: getSessionProof() } : {}),
      },
    });
    this.#connection.socket.on('disconnect', () => (this.#disconnectedAt = performance.now()));
  }

  /** Returns the value of the reply. @throws RumeurError */
  async call<T>(event: string, ...args: unknown[]): Promise<T> {
    return (await this.ask<T>(event, ...args)).value;
  }

  /** Returns the whole reply. @throws RumeurError */
  ask<T>(event: string, ...args: unknown[]): Promise<Answer<T>> {
    return this.askWithin(undefined, event, ...args);
  }

  async askWithin<T>(ms: number | undefined, event: string, ...args: unknown[]): Promise<Answer<T>> {
    const message = `${new URL(this.url).host} does not answer`;
    if (!this.#connection.isOpen) await this.#open(message);
    return this.#connection.callWithin(ms ?? REPLY_TIMEOUT_MS, event, ...args).catch((error: unknown) => {
      const hint = 'a write may still be made, so look before you repeat it';
      throw isUnanswered(error) ? new RumeurError('OUTCOME_UNKNOWN', message, { hint }) : error;
    }) as Promise<Answer<T>>;
  }

  async #open(unreachableMessage: string): Promise<void> {
    const unreachable = new RumeurError('PEER_UNREACHABLE', unreachableMessage);
    if (performance.now() - this.#disconnectedAt < REDIAL_DELAY_MS) throw unreachable;
    await this.#connection.open().catch((error: unknown) => {
      const { code } = toRumeurError(error);
      if (code === 'UNAUTHENTICATED') clearSessionProof();
      throw code === 'PEER_UNREACHABLE' ? unreachable : error;
    });
  }
}

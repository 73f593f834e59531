import { io, type Socket, WebSocket as Transport } from 'socket.io-client';
import { getOrMake } from '../../src/model/base/get-or-make.js';
import type { ErrorBody, ErrorCode } from '../../src/model/base/errors.js';
import { CLIENTS_PATH } from '../../src/net/paths.js';
import { forgetProof, proofOf } from './login-session.js';

const ANSWER_MS = 15_000;
/** A peer that has just gone is not dialled for so long, milliseconds. */
const GONE_MS = 2_000;

/** What a peer has refused, or that it could not be asked. */
export class Refusal extends Error {
  readonly code: ErrorCode;
  readonly hint: string | undefined;

  constructor({ code, message, hint }: ErrorBody) {
    super(message);
    this.code = code;
    this.hint = hint;
  }
}

export interface Answer<T> {
  readonly value: T;
  readonly found?: boolean;
  readonly after?: string;
  readonly context?: string | null;
}

/** A socket may be over before it has said so. Then the browser logs an error for what is sent; the caller hears of the end anyway. */
class WhileOpen extends Transport {
  override doWrite(...packet: Parameters<Transport['doWrite']>): void {
    if ((this.ws as WebSocket).readyState === WebSocket.OPEN) super.doWrite(...packet);
  }
}

/** One peer, by its events. It connects when it is called, and so again after the connection was lost. */
export class Client {
  static readonly #all = new Map<string, Client>();
  readonly url: string;
  readonly socket: Socket;
  #connecting: Promise<void> | undefined;
  #goneAt = -Infinity;

  static at(url: string): Client {
    return getOrMake(Client.#all, url, () => new Client(url));
  }

  private constructor(url: string) {
    this.url = url;
    this.socket = io(url, {
      path: CLIENTS_PATH,
      transports: [WhileOpen],
      reconnection: false,
      autoConnect: false,
      timeout: 3_000,
      auth: (send) => send(url === location.origin ? { proof: proofOf() } : {}),
    });
    this.socket.on('disconnect', () => (this.#goneAt = performance.now()));
  }

  /** @throws Refusal */
  async call<T>(event: string, ...args: unknown[]): Promise<T> {
    return (await this.ask<T>(event, ...args)).value;
  }

  /** With all that stands beside the value. @throws Refusal */
  ask<T>(event: string, ...args: unknown[]): Promise<Answer<T>> {
    return this.askWithin(undefined, event, ...args);
  }

  async askWithin<T>(ms: number | undefined, event: string, ...args: unknown[]): Promise<Answer<T>> {
    let answer: ({ ok: true } & Answer<T>) | { ok: false; error: ErrorBody };
    let isSent = false;
    try {
      if (!this.socket.connected) await (this.#connecting ??= this.#connect());
      isSent = true;
      answer = (await this.socket.timeout(ms ?? ANSWER_MS).emitWithAck(event, ...args)) as typeof answer;
    } catch (thrown) {
      if (thrown instanceof Refusal) throw thrown;
      const message = `${new URL(this.url).host} does not answer`;
      throw new Refusal(
        isSent
          ? {
              code: 'OUTCOME_UNKNOWN',
              message,
              hint: 'a write may still be made, so look before you repeat it',
            }
          : { code: 'PEER_UNREACHABLE', message },
      );
    }
    if (!answer.ok) throw new Refusal(answer.error);
    return answer;
  }

  #connect(): Promise<void> {
    if (performance.now() - this.#goneAt < GONE_MS) throw new Error('it has just gone');
    return new Promise((resolve, reject) => {
      const end = (why?: unknown): void => {
        this.socket.off('connect', end).off('connect_error', end).off('disconnect', end);
        this.#connecting = undefined;
        const { data } = Object(why) as { data?: ErrorBody };
        if (data?.code === 'UNAUTHENTICATED') forgetProof();
        if (why === undefined) resolve();
        else if (data) reject(new Refusal(data));
        else reject(new Error('no connection', { cause: why }));
      };
      this.socket.on('connect', end).on('connect_error', end).on('disconnect', end).connect();
    });
  }
}

import { io, WebSocket as Transport } from 'socket.io-client';
import { Connection, isUnanswered } from '../../src/client/connection.js';
import type { Reply } from '../../src/contract/operation.js';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.js';
import { getOrCreate } from '../../src/model/base/collections.js';
import { clearLoginProof, getLoginProof } from './login.js';
import type {
  EventArgs,
  LookupName,
  OperationName,
  RawEventArgs,
  ReplyOf,
  SiblingsEventArgs,
  SiblingsReplyOf,
  ValueOf,
} from '../../src/contract/operations/operation-map.js';

const CONNECT_TIMEOUT_MS = 3_000;
const REPLY_TIMEOUT_MS = 15_000;
/** After a disconnect, the client waits this many milliseconds before it connects to the same peer again. */
const REDIAL_DELAY_MS = 2_000;

/**
 * Drops packets once the WebSocket is no longer open, because the browser would log an error for each one.
 * The caller still receives the disconnect event.
 */
class QuietWebSocketTransport extends Transport {
  override doWrite(...packet: Parameters<Transport['doWrite']>): void {
    if ((this.ws as WebSocket).readyState === WebSocket.OPEN) super.doWrite(...packet);
  }
}

/**
 * Wraps the library's `Connection` to one peer and adds the console's login. The connection is opened on
 * demand.
 */
export class ConsoleClient {
  static readonly #all = new Map<string, ConsoleClient>();
  readonly url: string;
  readonly #connection: Connection;
  #disconnectedAt = -Infinity;

  static at(url: string): ConsoleClient {
    return getOrCreate(ConsoleClient.#all, url, () => new ConsoleClient(url));
  }

  private constructor(url: string) {
    this.url = url;
    this.#connection = new Connection(io, url, {
      timeoutMs: CONNECT_TIMEOUT_MS,
      socket: {
        transports: [QuietWebSocketTransport],
        auth: (send) => send(url === location.origin ? { proof: getLoginProof() } : {}),
      },
    });
    this.#connection.socket.on('disconnect', () => (this.#disconnectedAt = performance.now()));
  }

  /** Returns the value of the reply. @throws RumeurError */
  async call<N extends OperationName>(event: N, ...args: EventArgs<N>): Promise<ValueOf<N>> {
    const reply: ReplyOf<N> = await this.request<N>(event, ...args);
    return reply.value;
  }

  /** Returns the whole reply. @throws RumeurError */
  request<N extends LookupName>(event: N, ...args: SiblingsEventArgs<N>): Promise<SiblingsReplyOf<N, 'raw'>>;
  request<N extends OperationName>(event: N, ...args: RawEventArgs<N>): Promise<ReplyOf<N, 'raw'>>;
  request<N extends OperationName>(event: N, ...args: EventArgs<N>): Promise<ReplyOf<N>>;
  request<N extends OperationName>(event: N, ...args: EventArgs<N>): Promise<Reply> {
    return this.requestWithin(undefined, event, ...args);
  }

  async requestWithin<N extends OperationName>(
    ms: number | undefined,
    event: N,
    ...args: EventArgs<N>
  ): Promise<ReplyOf<N>> {
    const message = `${new URL(this.url).host} is not responding`;
    if (!this.#connection.isOpen) await this.#open(message);
    return this.#connection.callWithin(ms ?? REPLY_TIMEOUT_MS, event, ...args).catch((error: unknown) => {
      const hint = 'the write may still be applied, so check before you retry';
      throw isUnanswered(error) ? new RumeurError('OUTCOME_UNKNOWN', message, { hint }) : error;
    });
  }

  async #open(unreachableMessage: string): Promise<void> {
    const unreachable = new RumeurError('PEER_UNREACHABLE', unreachableMessage);
    if (performance.now() - this.#disconnectedAt < REDIAL_DELAY_MS) throw unreachable;
    await this.#connection.open().catch((error: unknown) => {
      const { code } = toRumeurError(error);
      if (code === 'UNAUTHENTICATED') clearLoginProof();
      throw code === 'PEER_UNREACHABLE' ? unreachable : error;
    });
  }
}

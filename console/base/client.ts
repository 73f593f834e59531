import { io, WebSocket as Transport } from 'socket.io-client';
import type { ClusterInvoker } from '../../src/client/cluster/cluster-invoker.ts';
import { createRemoteClient, type RemoteClient } from '../../src/client/cluster/remote-client.ts';
import { Connection } from '../../src/client/connection.ts';
import type { Reply } from '../../src/contract/operation.ts';
import { OPERATION_TABLE } from '../../src/contract/operations/operation-table.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { getOrCreate } from '../../src/model/base/collections.ts';
import { clearLoginProof, getLoginProof } from './login.ts';
import { type Permissions, toPermissions } from './permissions.ts';
import type {
  ArgsOf,
  LookupName,
  OperationName,
  OptionsOf,
  ReplyOf,
  SiblingsReplyOf,
  ValueOf,
} from '../../src/contract/operations/operation-map.ts';

const CONNECT_TIMEOUT_MS = 3_000;
const CALL_TIMEOUT_MS = 15_000;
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
 * The library's remote client for one peer, with the console's login. Values are their stored text.
 *
 * The client opens on demand and ends with its connection. A demo stops and replaces peers on purpose, and the
 * browser would log an error for each attempt to reach them again.
 */
export class ConsoleClient {
  static readonly #all = new Map<string, ConsoleClient>();
  readonly url: string;
  #invoker: Promise<ClusterInvoker> | undefined;
  #disconnectedAt = -Infinity;
  #permissions: Permissions | undefined;

  static at(url: string): ConsoleClient {
    return getOrCreate(ConsoleClient.#all, url, () => new ConsoleClient(url));
  }

  private constructor(url: string) {
    this.url = url;
  }

  /** Asks the peer once for each connection. @throws RumeurError */
  async getPermissions(): Promise<Permissions> {
    if (!this.#permissions) {
      const { grants } = await this.call('whoami', []);
      this.#permissions = toPermissions(grants);
    }
    return this.#permissions;
  }

  /** Returns the value of the reply. @throws RumeurError */
  async call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options?: OptionsOf<N>,
  ): Promise<ValueOf<N, 'stored'>> {
    const reply = await this.request<N>(name, args, options);
    return reply.value;
  }

  /** Returns the whole reply. @throws RumeurError */
  request<N extends LookupName>(
    name: N,
    args: ArgsOf<N>,
    options: OptionsOf<N> & { siblings: true },
  ): Promise<SiblingsReplyOf<N, 'stored'>>;
  request<N extends 'entries' | 'explain'>(
    name: N,
    args: ArgsOf<N>,
    options: OptionsOf<N> & { raw: true },
  ): Promise<ReplyOf<N, 'raw'>>;
  request<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options?: OptionsOf<N>,
  ): Promise<ReplyOf<N, 'stored'>>;
  async request<N extends OperationName>(name: N, args: ArgsOf<N>, options?: OptionsOf<N>): Promise<Reply> {
    if (performance.now() - this.#disconnectedAt < REDIAL_DELAY_MS) throw this.#createOutageError();
    this.#invoker ??= this.#open();
    const invoker = await this.#invoker;
    // The console shows the copy of one peer, also while a leader bucket has no majority.
    const isDataRead = OPERATION_TABLE[name].defaults === 'consistency';
    try {
      return await invoker.call(name, args, isDataRead ? { consistency: 'stale', ...options } : options);
    } catch (error) {
      const { code, message } = toRumeurError(error);
      if (code === 'CLOSED') throw this.#createOutageError();
      if (code === 'OUTCOME_UNKNOWN') {
        throw new RumeurError(code, message, { hint: 'check before you retry' });
      }
      throw error;
    }
  }

  async #open(): Promise<ClusterInvoker> {
    const { pool, invoker }: RemoteClient = createRemoteClient({
      endpoints: [{ url: this.url }],
      timeoutMs: CALL_TIMEOUT_MS,
      createConnection: (url) => {
        const connection = createConnection(url);
        connection.onClose(() => {
          this.#disconnectedAt = performance.now();
          this.#invoker = undefined;
          this.#permissions = undefined;
          pool.close();
        });
        return connection;
      },
    });
    try {
      await pool.open({ waitForReady: false });
      return invoker;
    } catch (error) {
      this.#invoker = undefined;
      const { code } = toRumeurError(error);
      if (code === 'UNAUTHENTICATED') clearLoginProof();
      throw code === 'PEER_UNREACHABLE' ? this.#createOutageError() : error;
    }
  }

  #createOutageError(): RumeurError {
    return new RumeurError('PEER_UNREACHABLE', `${new URL(this.url).host} is not responding`);
  }
}

const createConnection = (url: string): Connection =>
  new Connection(io, url, {
    timeoutMs: CONNECT_TIMEOUT_MS,
    isLibrary: true,
    socket: { transports: [QuietWebSocketTransport] },
    getCredentials: () => (url === location.origin ? { proof: getLoginProof() } : {}),
  });

import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { deserialize, serialize } from 'node:v8';
import { Server, type ServerOptions, type Socket } from 'socket.io';
import { io as dial, type Socket as ClientSocket } from 'socket.io-client';
import { connect, type ConnectOptions } from '../../../../src/client/connect.ts';
import type { ConfigInput, Database, Peer, RumeurError } from '../../../../src/index.ts';
import { type AdapterOptions, createAdapter } from '../../../../src/integrations/socket-io/create-adapter.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';

export const MODES = ['embedded', 'remote'] as const;
/** A timeout that a stalled machine does not reach. */
export const PATIENT_MS = 20_000;

/** A parser that keeps all built-in types. */
export const CLONING_PARSER = {
  Encoder: class {
    encode(packet: unknown): Buffer[] {
      return [serialize(packet)];
    }
  },
  Decoder: class extends EventEmitter {
    add(bytes: Buffer): void {
      this.emit('decoded', deserialize(bytes));
    }

    destroy(): void {
      this.removeAllListeners();
    }
  },
};

export interface TestServer {
  readonly io: Server;
  readonly url: string;
  readonly errors: RumeurError[];
  readonly parser: unknown;
}

export interface TestClient {
  readonly client: ClientSocket;
  /** The server's side of the connection. */
  readonly socket: Socket;
  /** The events received so far, each as its name and its arguments. */
  readonly events: unknown[][];
}

type Three<T> = [T, T, T];

/** The peers, Socket.IO servers and clients of a test. */
export class AdapterFixture {
  readonly #peers = new PeerFixture({ storage: 'memory' });

  defer(cleanup: () => unknown): void {
    this.#peers.track({ close: cleanup });
  }

  async openPeer(config: Partial<ConfigInput> = {}): Promise<Peer> {
    return this.#peers.track(await this.#peers.openWith(config));
  }

  async connect(url: string, options?: ConnectOptions): Promise<Database> {
    const db = await connect(url, options);
    this.defer(() => db.close());
    return db;
  }

  /** Opens three linked peers. In the mode `remote`, it returns one client of each. */
  async openDatabases(mode: (typeof MODES)[number]): Promise<Three<Database>> {
    const peers: Peer[] = [];
    while (peers.length < 3) {
      const seeds = peers.map(({ url }) => url);
      peers.push(await this.openPeer({ peers: seeds }));
    }
    const dbs = mode === 'embedded' ? peers : await Promise.all(peers.map(({ url }) => this.connect(url)));
    return dbs as Three<Database>;
  }

  async startServer(
    db: Database,
    options: Partial<ServerOptions> = {},
    adapterOptions: AdapterOptions = {},
  ): Promise<TestServer> {
    const errors: RumeurError[] = [];
    const adapter = createAdapter(db, {
      timeoutMs: PATIENT_MS,
      onError: (error) => errors.push(error),
      ...adapterOptions,
    });
    const server = await this.listen({ adapter, ...options });
    return { ...server, errors };
  }

  /** Starts a server with any adapter. */
  async listen(options: Partial<ServerOptions>): Promise<TestServer> {
    const http = createServer();
    const io = new Server(http, options);
    this.defer(() => io.close());
    await once(http.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
    return { io, url, errors: [], parser: options.parser };
  }

  /** Starts one server for each database, and waits until each server counts all of them. */
  async startServers<D extends Database[]>(
    dbs: [...D],
    options: Partial<ServerOptions> = {},
    adapterOptions: AdapterOptions = {},
  ) {
    const servers = await Promise.all(dbs.map((db) => this.startServer(db, options, adapterOptions)));
    await waitForCount(servers, dbs.length);
    // The result is a tuple of the same length as `dbs`, so that a test can destructure it.
    return servers as { [K in keyof D]: TestServer };
  }

  async addClient({ io, url, parser }: TestServer, nsp = '/', auth: object = {}): Promise<TestClient> {
    const client = dial(url + nsp, {
      transports: ['websocket'],
      forceNew: true,
      reconnection: false,
      auth,
      parser,
    });
    this.defer(() => client.close());
    const events: unknown[][] = [];
    client.onAny((...event: unknown[]) => events.push(event));
    await new Promise<void>((resolve, reject) => client.on('connect', resolve).on('connect_error', reject));
    const socket = io.of(nsp).sockets.get(client.id ?? '') as Socket;
    return { client, events, socket };
  }

  close(): Promise<void> {
    return this.#peers.close();
  }
}

export async function waitForCount(servers: readonly TestServer[], count: number): Promise<void> {
  for (const { io } of servers) {
    await eventually(
      `a server counts ${count}`,
      async () => (await io.sockets.adapter.serverCount()) === count,
    );
  }
}

/** Waits for the event `end`. Removes and returns the events before it. */
export async function readUntilEnd({ events }: Pick<TestClient, 'events'>): Promise<unknown[][]> {
  const findEnd = (): number => events.findIndex(([name]) => name === 'end');
  await eventually('the last event arrives', () => findEnd() >= 0);
  const eventsWithEnd = events.splice(0, findEnd() + 1);
  return eventsWithEnd.slice(0, -1);
}

export const readNames = async (client: TestClient): Promise<unknown[]> =>
  (await readUntilEnd(client)).map(([name]) => name);

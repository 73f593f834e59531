import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { RumeurError } from '../../src/model/base/errors.ts';
import {
  attachSocketIo,
  type SocketIoOptions,
  type SocketIoServer,
} from '../../src/server/socketio/attach.ts';
import { Dispatcher } from '../../src/services/dispatcher.ts';
import { FakeService } from './fake-service.ts';
import { TableRegistry } from '../../src/model/base/table-registry.ts';

export interface EventsFixture {
  readonly url: string;
  readonly service: FakeService;
  readonly events: SocketIoServer & { readonly clients: number };
  /** The server-side errors that were reported. */
  readonly reports: { code: string; event: string }[];
  stop(): Promise<void>;
}

const TEST_LIMITS = { valueBytes: 2 ** 20, valueDepth: 128, clients: 50 };

/** Starts the Socket.IO API on a real HTTP server, backed by an in-memory fake service. */
export async function startEvents(
  limits: Partial<SocketIoOptions['limits']> = {},
  allowedOrigins: readonly string[] = [],
): Promise<EventsFixture> {
  const httpServer = createServer((_request, response) => response.writeHead(404).end());
  const service = new FakeService(['default', 'other']);
  const reports: { code: string; event: string }[] = [];
  const report = ({ code }: RumeurError, event: string): void => void reports.push({ code, event });
  const tables = new TableRegistry();
  const server = attachSocketIo(httpServer, new Dispatcher(service.services, TEST_LIMITS), {
    limits: { ...TEST_LIMITS, ...limits },
    allowedOrigins,
    report,
    tables,
  });
  const events = {
    ...server,
    get clients() {
      return tables.read().find(({ name }) => name === 'clients')?.size ?? NaN;
    },
  };
  await new Promise<void>((resolve) => httpServer.listen(0, '127.0.0.1', resolve));
  const { port } = httpServer.address() as AddressInfo;
  const stop = async (): Promise<void> => {
    await events.close();
    httpServer.closeAllConnections();
    await new Promise((resolve) => httpServer.close(resolve));
  };
  return { url: `http://127.0.0.1:${port}`, service, events, reports, stop };
}

import type { Express } from 'express';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';

export interface ExpressServer {
  readonly url: string;
  close(): void;
}

export async function listen(app: Express): Promise<ExpressServer> {
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => server.close().closeAllConnections(),
  };
}

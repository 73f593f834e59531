import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { SocketIoTransport } from '../../../src/net/socket-io-transport.ts';
import { transportCompliance } from './transport.suite.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

transportCompliance('Socket.IO', () => {
  const disposals: (() => Promise<unknown>)[] = [];
  return {
    open: async (events) => {
      const server = new StandaloneHttpServer({ host: '127.0.0.1' });
      const transport = new SocketIoTransport({ server }, events);
      const port = await server.listen('127.0.0.1', 0);
      disposals.push(async () => {
        await transport.stop();
        await server.close();
      });
      return { url: `http://127.0.0.1:${port}`, transport };
    },
    closedPortUrl: async () => {
      const server = createServer();
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
      const { port } = server.address() as AddressInfo;
      await new Promise((resolve) => server.close(resolve));
      return `http://127.0.0.1:${port}`;
    },
    nonPeerUrl: async () => {
      const server = createServer((_request, response) => response.end('hello'));
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
      disposals.push(() => new Promise((resolve) => server.close(resolve)));
      return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    },
    dispose: async () => {
      await Promise.all(disposals.map((dispose) => dispose()));
    },
  };
});

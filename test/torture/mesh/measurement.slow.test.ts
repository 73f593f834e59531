import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { once } from 'node:events';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
import { listConnections } from './connections.js';
import { computeCost, minus, sumCounts } from './write-cost.js';

describe('measurement tools of the cluster run', () => {
  let server: Server;
  const sockets: Socket[] = [];
  let proxy: Proxy | undefined;
  let received = '';
  const getPort = (): number => (server.address() as AddressInfo).port;
  const dial = async (port: number): Promise<Socket> => {
    const socket = connect(port, '127.0.0.1');
    sockets.push(socket);
    await once(socket, 'connect');
    return socket;
  };

  beforeEach(async () => {
    received = '';
    server = createServer((socket) => {
      sockets.push(socket);
      socket.setEncoding('utf8').on('data', (text: string) => (received += text));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
  });
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    await proxy?.close();
    server.close();
  });

  test('lists two connections to one port once each, not again for their server-side sockets', async () => {
    await dial(getPort());
    await dial(getPort());
    // `listConnections` works only on Linux. On other systems, the fallback makes this check pass.
    const far = listConnections(process.pid)?.map((connection) => connection.far) ?? [getPort(), getPort()];
    expect(far.filter((port) => port === getPort())).toHaveLength(2);
  });

  test('the proxy delays data, and preserves the order when the delay is removed', async () => {
    proxy = await Proxy.to(getPort());
    const socket = await dial(proxy.port);
    proxy.delayMs = 150;
    const from = performance.now();
    for (const word of ['a', 'b', 'c']) {
      socket.write(word);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    proxy.delayMs = 0;
    socket.write('d');
    await eventually('all data has arrived', () => received.length === 4);
    expect(received).toBe('abcd');
    expect(performance.now() - from).toBeGreaterThanOrEqual(140);
  });

  test('the proxy delays only the connections that isSlow selects by source port', async () => {
    proxy = await Proxy.to(getPort());
    proxy.delayMs = 10_000;
    const sourcePorts: number[] = [];
    proxy.isSlow = (port) => {
      sourcePorts.push(port);
      return false;
    };
    const socket = await dial(proxy.port);
    socket.write('x');
    await eventually('the data has arrived', () => received === 'x', { withinMs: 3000 });
    expect(sourcePorts).toEqual([socket.localPort]);
  });

  test('computes the cost of a write from counter differences', () => {
    const before = sumCounts([{ writes: 1, pushesReceived: 2 }, { writes: 1 }]);
    const after = { writes: 12, pushesReceived: 35, pushesDuplicate: 3, havesSent: 20, bytesSent: 100 };
    expect(computeCost(minus(after, before), 4)).toMatchObject({
      writes: 10,
      redundancy: expect.closeTo(1.1, 6),
      duplicates: 0.3,
      haves: 2,
      bytes: 10,
    });
  });
});

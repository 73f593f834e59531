import { once } from 'node:events';
import { connect } from 'node:net';
import { type LoadConnection, compareWithFramework } from './framework-overhead.js';

const BODY = JSON.stringify('x'.repeat(100));
/** The headers that `curl` and `fetch` send. */
const HEAD = 'HTTP/1.1\r\nhost: localhost\r\naccept: */*\r\n';
const GET = `GET /key/k ${HEAD}\r\n`;
const PUT = `PUT /key/k ${HEAD}content-type: application/json\r\ncontent-length: ${BODY.length}\r\n\r\n${BODY}`;
const OK = Buffer.from('HTTP/1.1 200');

/** Reads and writes over HTTP. */
export const http = compareWithFramework({
  name: 'http',
  minRatio: 0.7,
  clients: { gets: (port) => open(port, GET), puts: (port) => open(port, PUT) },
});

async function open(port: number, request: string): Promise<LoadConnection> {
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  return (isMoreWanted) =>
    new Promise<void>((resolve, reject) => {
      socket.on('error', reject);
      socket.on('data', (bytes: Buffer) => {
        if (!bytes.subarray(0, OK.length).equals(OK)) reject(new Error(bytes.toString()));
        else if (isMoreWanted()) socket.write(request);
        else resolve();
      });
      socket.write(request);
    }).finally(() => socket.destroy());
}

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from '@jest/globals';
import { WebSocketServer, type WebSocket } from 'ws';
import { connect } from '../../../src/client/connect-node.ts';
import { SocketIoTransport } from '../../../src/net/socket-io-transport.ts';
import { TransportRecorder } from '../../integration/compliance/transport.recorder.ts';

const HANDSHAKE = '0{"sid":"abc","upgrades":[],"pingInterval":25000,"pingTimeout":20000,"maxPayload":1000}';
const REFUSAL = '44{"message":"refused","data":{"code":"FORBIDDEN","message":"refused"}}';
const PING = '2';
const FRAMES = 8;

/** Starts to connect, and returns a function that waits for the end of the attempt. */
type Dial = (url: string) => () => Promise<unknown>;

const dialAsPeer: Dial = (url) => {
  const options = { dialTimeoutMs: 10_000, maxMessageBytes: 10_000 };
  const transport = new SocketIoTransport(options, new TransportRecorder());
  transport.dial(url);
  return () => transport.stop();
};

const dialAsClient: Dial = (url) => {
  const attempt = Promise.allSettled([connect(url)]);
  return () => attempt;
};

/** Returns the masking keys of several pongs, as they appear in the TCP stream. */
async function readMasks(ws: WebSocket, { socket }: IncomingMessage): Promise<string[]> {
  ws.send(HANDSHAKE);
  await once(ws, 'message');
  const chunks: Buffer[] = [];
  socket.prependListener('data', (chunk: Buffer) => chunks.push(Buffer.from(chunk)));
  const masks: string[] = [];
  while (masks.length < FRAMES) {
    ws.send(PING);
    await once(ws, 'message');
    const frame = Buffer.concat(chunks.splice(0));
    // The header of a masked text frame with one byte.
    expect(frame.toString('hex', 0, 2)).toBe('8181');
    masks.push(frame.toString('hex', 2, 6));
  }
  return masks;
}

test.each([
  ['a peer', dialAsPeer],
  ['a client', dialAsClient],
])('%s masks each frame with a new key (RFC 6455, section 5.3)', async (_name, dial) => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const end = dial(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const [ws, request] = (await once(server, 'connection')) as [WebSocket, IncomingMessage];
  try {
    const masks = await readMasks(ws, request);
    expect(new Set(masks).size).toBe(FRAMES);
  } finally {
    ws.send(REFUSAL);
    ws.close();
    server.close();
    await end();
  }
});

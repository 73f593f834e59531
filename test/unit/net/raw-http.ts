import { connect, type Socket } from 'node:net';

export interface RawResponse {
  /** The HTTP status, or 0 if the connection closed without a response. */
  status: number;
  text: string;
}

/** Writes `text` to a TCP port, and returns everything received until the other side closes. */
export async function exchange(port: number, text: string | Uint8Array): Promise<string> {
  const socket = await open(port);
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  const closed = closing(socket);
  socket.write(text);
  await closed;
  return Buffer.concat(chunks).toString('latin1');
}

function parseResponse(response: string): RawResponse {
  const [, status] = /^HTTP\/1\.1 (\d{3}) /.exec(response) ?? [];
  const endOfHead = '\r\n\r\n';
  const bodyStart = response.indexOf(endOfHead) + endOfHead.length;
  return { status: Number(status ?? 0), text: response.slice(bodyStart) };
}

export async function open(port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  // Ignore errors, because the server may reset the connection. `closing` still resolves after a reset.
  socket.on('error', () => undefined);
  await new Promise((resolve) => socket.once('connect', resolve));
  return socket;
}

/** Resolves when the connection closes. Discards any data that still arrives. */
export const closing = (socket: Socket): Promise<unknown> =>
  new Promise((resolve) => socket.resume().once('close', resolve));

/** Sends one HTTP/1.1 request with exactly these header fields. */
export async function request(
  port: number,
  path: string,
  fields: Readonly<Record<string, string>>,
  method = 'GET',
): Promise<RawResponse> {
  const head = Object.entries({ ...fields, Connection: fields['Connection'] ?? 'close' });
  const lines = [`${method} ${path} HTTP/1.1`, ...head.map(([name, value]) => `${name}: ${value}`), '', ''];
  const response = await exchange(port, lines.join('\r\n'));
  return parseResponse(response);
}

/**
 * Requests a WebSocket upgrade. Resolves with the response status, without waiting for the connection to
 * close.
 */
export async function upgrade(
  port: number,
  path: string,
  fields: Readonly<Record<string, string>>,
): Promise<RawResponse> {
  const socket = await open(port);
  const lines = [
    `GET ${path} HTTP/1.1`,
    ...Object.entries(fields).map(([name, value]) => `${name}: ${value}`),
    'Connection: Upgrade',
    'Upgrade: websocket',
    'Sec-WebSocket-Version: 13',
    'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
    '',
    '',
  ];
  let response = '';
  const done = new Promise<void>((resolve) => {
    socket.on('data', (chunk: Buffer) => {
      response += chunk.toString('latin1');
      if (response.startsWith('HTTP/1.1 101')) resolve();
    });
    socket.once('close', () => resolve());
  });
  socket.write(lines.join('\r\n'));
  await done;
  socket.destroy();
  return parseResponse(response);
}

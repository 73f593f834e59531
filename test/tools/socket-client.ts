import { io, type ManagerOptions, type Socket, type SocketOptions } from 'socket.io-client';

export interface AckError {
  code: string;
  message: string;
  hint?: string;
}

export interface Ack {
  ok: boolean;
  value?: unknown;
  found?: boolean;
  more?: boolean;
  after?: string;
  context?: string | null;
  error?: AckError;
}

/** Connects a plain Socket.IO client on a new connection, with reconnection disabled. */
export async function connect(
  url: string,
  options: Partial<ManagerOptions & SocketOptions> = {},
): Promise<Socket> {
  const socket = io(url, { forceNew: true, reconnection: false, ...options });
  await new Promise<void>((resolve, reject) => {
    socket.once('connect', resolve);
    socket.once('connect_error', reject);
    // The server may disconnect between the Engine.IO handshake and the Socket.IO handshake.
    socket.once('disconnect', (reason) => reject(new Error(reason)));
  });
  return socket;
}

export const call = (socket: Socket, event: string, ...args: unknown[]): Promise<Ack> =>
  socket.timeout(20_000).emitWithAck(event, ...args) as Promise<Ack>;

/** Makes a call that must succeed, and returns its value. */
export async function callForValue(socket: Socket, event: string, ...args: unknown[]): Promise<unknown> {
  const ack = await call(socket, event, ...args);
  if (!ack.ok) throw new Error(`${event} failed: ${JSON.stringify(ack.error)}`);
  return ack.value;
}

/** Makes a call that must fail, and returns its error. */
export async function callForError(socket: Socket, event: string, ...args: unknown[]): Promise<AckError> {
  const ack = await call(socket, event, ...args);
  if (ack.ok || ack.error === undefined) throw new Error(`${event} succeeded: ${JSON.stringify(ack)}`);
  return ack.error;
}

/** Resolves with the next message of this event. Call it before triggering the event. */
export const nextEvent = (socket: Socket, event: string): Promise<unknown> =>
  new Promise((resolve) => socket.once(event, resolve));

/** Resolves with the next `count` messages of the given event, in order. */
export function collect(socket: Socket, event: string, count: number): Promise<unknown[]> {
  const seen: unknown[] = [];
  return new Promise((resolve) => {
    const listener = (message: unknown): void => {
      seen.push(message);
      if (seen.length < count) return;
      socket.off(event, listener);
      resolve(seen);
    };
    socket.on(event, listener);
  });
}

/** Sends a raw Socket.IO packet, bypassing the client's encoder. */
export const sendRaw = (socket: Socket, packet: string | Uint8Array): void => {
  socket.io.engine.write(packet);
};

/** Resolves with the reason when the connection has ended. */
export const disconnected = (socket: Socket): Promise<unknown> => nextEvent(socket, 'disconnect');

/** Pauses or resumes reading from the network, to simulate a slow or stuck client. */
export const setReading = (socket: Socket, isReading: boolean): void => {
  const { ws } = socket.io.engine.transport as unknown as { ws: { pause(): void; resume(): void } };
  if (isReading) ws.resume();
  else ws.pause();
};

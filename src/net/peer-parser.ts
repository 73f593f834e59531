import { EventEmitter } from 'node:events';

/**
 * The wire format of Socket.IO packets between peers. A message is one binary WebSocket frame, without an
 * envelope. Control packets use Socket.IO's usual text for the main namespace: `0` (connect), `1`
 * (disconnect) and `4` (connect error). The decoder throws for anything else, such as namespaces, acks,
 * attachments or other events. Socket.IO then closes the connection.
 */
const CONNECT = 0;
const DISCONNECT = 1;
const EVENT = 2;
const CONNECT_ERROR = 4;

const CONTROL_TYPES: ReadonlyMap<string, number> = new Map([
  ['0', CONNECT],
  ['1', DISCONNECT],
  ['4', CONNECT_ERROR],
]);

/** The name of the only Socket.IO event that peers exchange. The name itself is not sent on the wire. */
export const MESSAGE = 'm';

/** The maximum length of a control packet, which carries only a session id or an error text. */
const MAX_CONTROL_LENGTH = 1024;

interface Packet {
  readonly type: number;
  readonly nsp: string;
  readonly data?: unknown;
}

class Encoder {
  encode(packet: Packet): (string | Uint8Array)[] {
    if (packet.type === EVENT) {
      const [, message] = packet.data as [event: string, message: Uint8Array];
      return [message];
    }
    const payload = packet.data === undefined ? '' : JSON.stringify(packet.data);
    return [`${packet.type}${payload}`];
  }
}

/** Each connection has its own decoder. */
class Decoder extends EventEmitter {
  #connected = false;

  add(chunk: unknown): void {
    const packet = typeof chunk === 'string' ? this.#control(chunk) : this.#message(chunk);
    this.emit('decoded', packet);
  }

  destroy(): void {
    // Nothing is kept between packets.
  }

  #message(chunk: unknown): Packet {
    if (!this.#connected || !(chunk instanceof Uint8Array)) {
      throw new Error('received a message before the connect packet');
    }
    return { type: EVENT, nsp: '/', data: [MESSAGE, chunk] };
  }

  #control(text: string): Packet {
    const type = CONTROL_TYPES.get(text.charAt(0));
    if (type === undefined || text.length > MAX_CONTROL_LENGTH) throw new Error('unexpected control packet');
    if (type === CONNECT) {
      // A second connect packet would create a second Socket.IO socket, and so a second link, on one
      // connection.
      if (this.#connected) throw new Error('duplicate connect packet');
      this.#connected = true;
    }
    const hasPayload = text.length > 1;
    // A connect error must have a payload. Without one, `JSON.parse` throws below.
    if (!hasPayload && type !== CONNECT_ERROR) return { type, nsp: '/' };
    const data: unknown = JSON.parse(text.slice(1));
    const isObject = typeof data === 'object' && data !== null;
    if (!isObject || type === DISCONNECT) throw new Error('malformed control packet');
    // Validate the message here. Socket.IO builds an `Error` from it in a later tick, where an exception
    // could not be caught.
    const { message } = data as { message?: unknown };
    if (type === CONNECT_ERROR && typeof message !== 'string') {
      throw new Error('connect error packet has no message');
    }
    return { type, nsp: '/', data };
  }
}

export const peerParser = { Encoder, Decoder };

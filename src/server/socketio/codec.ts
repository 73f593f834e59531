import { EventEmitter } from 'node:events';
import { Decoder, Encoder, type Packet, PacketType } from 'socket.io-parser';
import { MAX_LIST } from '../../contract/limits.js';
import { renderJson } from '../../contract/json-text.js';

/** Stands in an event's arguments for all of them when it came with attachments that are no values. */
export class Attachments {
  readonly count: number;

  constructor(count: number) {
    this.count = count;
  }
}

/**
 * Writes packets as the default parser does. It does not walk through values in search of binary data, as the
 * default one does recursively: what is deep enough overflows its stack on the way back.
 */
export class ClientEncoder extends Encoder {
  override encode(packet: Packet): (string | Uint8Array)[] {
    if (packet.type !== PacketType.EVENT && packet.type !== PacketType.ACK)
      return super.encode(packet) as string[];
    const address = `${packet.nsp === '/' ? '' : `${packet.nsp},`}${packet.id ?? ''}`;
    const attached: Uint8Array[] = [];
    const text = renderJson(packet.data, attached);
    if (attached.length === 0) return [`${packet.type}${address}${text}`];
    return [`${packet.type + BINARY}${attached.length}-${address}${text}`, ...attached];
  }
}

/** A binary event (5) or ack (6) differs from a plain one (2, 3) in its type and the count alone. */
const BINARY = 3;
/** Socket.IO puts them all on the stack, in a tick of its own: an overflow there ends the process. */
const MAX_ARGUMENTS = 10_000;

/**
 * Reads packets as the default parser does, but for attachments: those that are values come in their place. The default one keeps
 * any number of bytes in memory, puts them in place recursively, and closes the connection without a word when they are too many.
 * Here what is none of ours is dropped as it comes, and the event arrives with `Attachments`, to be refused by name.
 */
export class ClientDecoder extends EventEmitter {
  readonly #inner = new Decoder();
  readonly #mostBytes: number;
  /** What came before its attachments. */
  #waiting: { readonly frame: string; readonly count: number } | undefined;
  #attached: Uint8Array[] = [];
  #bytes = 0;
  #toCome = 0;

  /** @param mostBytes that the attachments of one packet may have */
  constructor(mostBytes = Infinity) {
    super();
    this.#mostBytes = mostBytes;
    this.#inner.on('decoded', (packet: Packet) => {
      if (Array.isArray(packet.data) && packet.data.length > MAX_ARGUMENTS)
        throw new Error('too many arguments');
      if (this.#waiting) packet.data = this.#whole(packet.data, this.#waiting.count);
      this.emit('decoded', packet);
    });
  }

  /** @throws Error for what is not of the protocol; Socket.IO then closes the connection. */
  add(frame: unknown): void {
    if (typeof frame !== 'string') return this.#attach(frame as Uint8Array);
    if (this.#toCome > 0) throw new Error('a packet before the attachments of the last one');
    const header = /^([56])(\d{1,9})-/.exec(frame);
    if (header === null) {
      this.#inner.add(frame);
      return;
    }
    const count = Number(header[2]);
    if (count === 0) throw new Error('a binary packet without attachments');
    this.#toCome = count;
    this.#waiting = {
      count,
      frame: `${Number(header[1]) - BINARY}${frame.slice(header[0].length)}`,
    };
  }

  #attach(bytes: Uint8Array): void {
    if (!this.#waiting) throw new Error('binary data that no packet has announced');
    this.#bytes += bytes.length;
    if (this.#bytes > this.#mostBytes || this.#waiting.count > MAX_LIST) this.#attached = [];
    else this.#attached.push(bytes);
    if (--this.#toCome > 0) return;
    try {
      this.#inner.add(this.#waiting.frame);
    } finally {
      this.#waiting = undefined;
      this.#attached = [];
      this.#bytes = 0;
    }
  }

  #whole(data: unknown, count: number): unknown[] {
    if (!Array.isArray(data)) return [];
    const left = new Set(this.#attached);
    const put = (value: unknown): unknown => {
      const bytes = isPlaceholder(value) ? this.#attached[value.num] : undefined;
      if (bytes) left.delete(bytes);
      return bytes ?? value;
    };
    const whole = data.map((argument: unknown) =>
      Array.isArray(argument) ? argument.map(inRow(put)) : put(argument),
    );
    return this.#attached.length === count && left.size === 0 ? whole : [data[0], new Attachments(count)];
  }

  destroy(): void {
    this.#inner.destroy();
  }
}

/** Where a value stands in a list of pairs or changes. */
const inRow =
  (put: (value: unknown) => unknown) =>
  (row: unknown): unknown => {
    if (Array.isArray(row)) return row.length === 2 ? [row[0], put(row[1])] : row;
    if (typeof row !== 'object' || row === null || !('value' in row)) return row;
    return { ...row, value: put(row.value) };
  };

const isPlaceholder = (value: unknown): value is { readonly num: number } =>
  typeof value === 'object' && value !== null && '_placeholder' in value && 'num' in value;

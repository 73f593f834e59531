import { EventEmitter } from 'node:events';
import { Decoder, Encoder, type Packet, PacketType } from 'socket.io-parser';
import { MAX_LIST } from '../../contract/limits.ts';
import { renderJson } from '../../contract/value-codec.ts';
import type { RumeurError } from '../../model/base/errors.ts';
import { estimateParsedBytes, findMemoryError } from '../../services/dispatcher.ts';
import { findLongIntegers, MARK_BYTES, markLongIntegers } from './mark-long-integers.ts';

/**
 * A marker that replaces an event's arguments if the event has invalid binary attachments. For example, the
 * decoder uses it when binary data is nested inside a JSON value.
 */
export class Attachments {
  readonly count: number;

  constructor(count: number) {
    this.count = count;
  }
}

/**
 * Encodes packets like the default parser, but without its recursive search for binary data. That search
 * overflows the stack on deeply nested values.
 */
export class ClientEncoder extends Encoder {
  override encode(packet: Packet): (string | Uint8Array)[] {
    if (packet.type !== PacketType.EVENT && packet.type !== PacketType.ACK) {
      return super.encode(packet) as string[];
    }
    const namespace = packet.nsp === '/' ? '' : `${packet.nsp},`;
    const address = `${namespace}${packet.id ?? ''}`;
    const attached: Uint8Array[] = [];
    const text = renderJson(packet.data, attached);
    if (attached.length === 0) return [`${packet.type}${address}${text}`];
    const binaryType = packet.type + BINARY_TYPE_OFFSET;
    return [`${binaryType}${attached.length}-${address}${text}`, ...attached];
  }
}

/**
 * The offset from a plain packet type to its binary variant: event 2 becomes 5, and ack 3 becomes 6. Apart
 * from the type, a binary packet differs only by its attachment count.
 */
const BINARY_TYPE_OFFSET = 3;
/** Captures the type and the attachment count at the start of a binary packet, such as `51-`. */
const BINARY_HEADER = /^([56])(\d{1,9})-/;
/**
 * The maximum number of arguments in one event. Socket.IO spreads the arguments onto the stack in a later
 * tick, where a stack overflow would crash the process.
 */
const MAX_ARGUMENTS = 100;
/** The peer keeps a handshake as long as its connection. This is twice the size of the largest JWT. */
const MAX_HANDSHAKE_LENGTH = 2 ** 17;
/** A packet this small is never refused for those before it. `limitPolledPackets` bounds the number of packets. */
const MAX_SMALL_PACKET_BYTES = 1024;
/** Matches the start of an event, up to the end of its name: the type, a namespace, an ack id and the name. */
const EVENT_START = /^2(?:\/,)?\d{0,16}\["\w{1,64}"/;

/**
 * Decodes packets like the default parser, except for long integers and attachments. The default parser buffers
 * any number of bytes, inserts attachments recursively, and silently closes the connection if there are too
 * many.
 *
 * This decoder inserts attachments only where a value is expected, and drops excess attachments as they
 * arrive. An event with misplaced or excess attachments gets an `Attachments` marker as its argument, so that
 * the client receives a clear error. An event whose JSON would not fit the heap is not parsed, and gets the
 * `RumeurError` as its argument.
 */
export class ClientDecoder extends EventEmitter {
  readonly #inner = new Decoder({ maxPayloadElements: MAX_ARGUMENTS });
  readonly #maxBytes: number;
  /** The packet that is waiting for its attachments. */
  #waiting: { readonly frame: string; readonly count: number } | undefined;
  #attached: Uint8Array[] = [];
  #bytes = 0;
  #remaining = 0;
  /** Set while the inner decoder gets only the name of an event. */
  #refusal: RumeurError | undefined;
  /** Socket.IO decodes all packets of a polling request before it handles the first one. */
  #parsedBytesOfTick = 0;

  /** @param maxBytes the limit for all attachments of one packet */
  constructor(maxBytes = Infinity) {
    super();
    this.#maxBytes = maxBytes;
    this.#inner.on('decoded', (packet: Packet) => {
      if (this.#refusal) (packet.data as unknown[]).push(this.#refusal);
      else if (this.#waiting) packet.data = this.#insertAttachments(packet.data, this.#waiting.count);
      this.emit('decoded', packet);
    });
  }

  /** @throws Error on a protocol violation. Socket.IO then closes the connection. */
  add(frame: unknown): void {
    if (typeof frame !== 'string') {
      this.#attach(frame as Uint8Array);
      return;
    }
    if (this.#remaining > 0) {
      throw new Error('received a new packet before all attachments of the previous packet');
    }
    const header = BINARY_HEADER.exec(frame);
    if (header === null) {
      this.#decode(frame);
      return;
    }
    const [headerText, typeText, countText] = header;
    const count = Number(countText);
    if (count === 0) throw new Error('received a binary packet without attachments');
    this.#remaining = count;
    // The inner decoder gets a plain packet, so that it does not wait for the attachments itself.
    const plainType = Number(typeText) - BINARY_TYPE_OFFSET;
    this.#waiting = { count, frame: `${plainType}${frame.slice(headerText.length)}` };
  }

  #attach(bytes: Uint8Array): void {
    if (!this.#waiting) throw new Error('received binary data that no packet announced');
    this.#bytes += bytes.length;
    const isOverLimit = this.#bytes > this.#maxBytes || this.#waiting.count > MAX_LIST;
    // `#insertAttachments` notices the dropped attachments, and marks the event as invalid.
    if (isOverLimit) this.#attached = [];
    else this.#attached.push(bytes);
    this.#remaining--;
    if (this.#remaining > 0) return;
    try {
      // This calls the `decoded` listener synchronously, which inserts the attachments.
      this.#decode(this.#waiting.frame);
    } finally {
      this.#waiting = undefined;
      this.#attached = [];
      this.#bytes = 0;
    }
  }

  #decode(frame: string): void {
    const isHandshake = frame.startsWith(String(PacketType.CONNECT));
    if (isHandshake && frame.length > MAX_HANDSHAKE_LENGTH) throw new Error('the handshake is too large');
    const isEvent = frame.startsWith(String(PacketType.EVENT));
    const longIntegers = isEvent ? findLongIntegers(frame) : [];
    const parsedBytes = estimateParsedBytes(frame) + MARK_BYTES * longIntegers.length;
    const isSmall = parsedBytes <= MAX_SMALL_PACKET_BYTES;
    const error = isSmall ? undefined : findMemoryError(this.#parsedBytesOfTick + parsedBytes);
    if (error) {
      this.#refuse(frame, error);
      return;
    }
    this.#countParsed(parsedBytes);
    this.#inner.add(markLongIntegers(frame, longIntegers));
  }

  #countParsed(bytes: number): void {
    const isFirstOfTick = this.#parsedBytesOfTick === 0 && bytes > 0;
    this.#parsedBytesOfTick += bytes;
    if (!isFirstOfTick) return;
    process.nextTick(() => {
      this.#parsedBytesOfTick = 0;
    });
  }

  #refuse(frame: string, error: RumeurError): void {
    const start = EVENT_START.exec(frame)?.[0];
    if (start === undefined) throw error;
    this.#refusal = error;
    try {
      this.#inner.add(`${start}]`);
    } finally {
      this.#refusal = undefined;
    }
  }

  #insertAttachments(data: unknown, count: number): unknown[] {
    if (!Array.isArray(data)) return [];
    const unused = new Set(this.#attached);
    const insert = (value: unknown): unknown => {
      const bytes = isPlaceholder(value) ? this.#attached[value.num] : undefined;
      if (bytes) unused.delete(bytes);
      return bytes ?? value;
    };
    const args = data.map((argument: unknown) => {
      if (!Array.isArray(argument)) return insert(argument);
      return argument.map((row: unknown) => mapRowValue(row, insert));
    });
    const areAllInserted = this.#attached.length === count && unused.size === 0;
    if (areAllInserted) return args;
    const eventName: unknown = data[0];
    return [eventName, new Attachments(count)];
  }

  destroy(): void {
    this.#inner.destroy();
  }
}

/** Applies `insert` to the value of a `[key, value]` pair or of a change. */
function mapRowValue(row: unknown, insert: (value: unknown) => unknown): unknown {
  if (Array.isArray(row)) {
    if (row.length !== 2) return row;
    const [key, value] = row as unknown[];
    return [key, insert(value)];
  }
  const hasValue = typeof row === 'object' && row !== null && 'value' in row;
  return hasValue ? { ...row, value: insert(row.value) } : row;
}

const isPlaceholder = (value: unknown): value is { readonly num: number } =>
  typeof value === 'object' && value !== null && '_placeholder' in value && 'num' in value;

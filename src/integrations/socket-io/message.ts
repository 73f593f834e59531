/** The messages that Socket.IO servers exchange, and their encoding as one line of text. */
import { type BroadcastFlags, MessageType, type Session } from 'socket.io-adapter';
import { type ErrorBody, RumeurError } from '../../model/base/errors.ts';
import { MAX_LINE_LENGTH } from './frames.ts';
import { isBinary, removeTags, tagAsJson, tagExactly } from './tagged-json.ts';
import { hasToJson } from '../../contract/json-validation.ts';

/** A message of socket.io-adapter, or one of the control messages, whose types are strings. */
export interface AdapterMessage {
  /**
   * - `sync` asks each server to respond after all of its earlier messages.
   * - `goodbye` is the last request of a server that closes.
   * - `empty` is the response of a server that has nothing to contribute to a request.
   * - `failure` replaces a response that a server could not produce or send.
   * - `lost` follows a `publish` that has failed. The topic cannot report that gap.
   * - `rooms` is the request of `allRooms`, and its response.
   * - `positions` and `session` belong to connection state recovery.
   */
  readonly type:
    MessageType | 'sync' | 'goodbye' | 'empty' | 'failure' | 'lost' | 'rooms' | 'positions' | 'session';
  readonly nsp?: string;
  readonly data: {
    readonly requestId?: string;
    readonly packet?: unknown;
    /** Whether `packet` travels as JSON with binary data. Otherwise it keeps its types, as other fields do. */
    readonly isJson?: boolean;
    readonly error?: ErrorBody;
    readonly opts?: { rooms: string[]; except: string[]; flags?: BroadcastFlags | undefined };
    readonly rooms?: string[];
    readonly close?: boolean;
    readonly sockets?: unknown[];
    readonly clientCount?: number;
    /** The number of a recoverable packet among those of its sender, from 1. */
    readonly position?: number | undefined;
    readonly positions?: readonly (readonly [server: string, position: number])[];
    readonly pid?: string;
    /** If a `session` message has no session, the session has been restored and must be deleted. */
    readonly session?: Omit<Session, 'missedPackets'> & { readonly history: readonly string[] };
  };
}

/** `PacketType.EVENT` in the Socket.IO protocol. */
export const EVENT_PACKET_TYPE = 2;

/** A Socket.IO packet that carries an event. */
export interface EventPacket {
  readonly type: number;
  readonly nsp?: string;
  readonly id?: number;
  data: unknown[];
}

/** An event that keeps its JSON text, so that no server has to parse it or serialise it again. */
export class JsonEvent implements EventPacket {
  readonly type = EVENT_PACKET_TYPE;
  readonly json: string;
  #data: unknown[] | undefined;

  constructor(json: string, data?: unknown[]) {
    this.json = json;
    this.#data = data;
  }

  /** Returns the packet unchanged if it has binary data or expects an acknowledgement. */
  static from(packet: EventPacket): EventPacket {
    const { id, data } = packet;
    if (id !== undefined || hasBinary(data)) return packet;
    return new JsonEvent(JSON.stringify(data), data);
  }

  get data(): unknown[] {
    this.#data ??= JSON.parse(this.json) as unknown[];
    return this.#data;
  }

  toPacket(): EventPacket {
    return { type: this.type, data: this.data };
  }
}

type Header = [
  nsp: string,
  rooms: string[],
  except: string[],
  flags: BroadcastFlags,
  position: number | null,
];

/**
 * Encodes a message as tagged JSON. The most frequent message, the broadcast of a `JsonEvent`, has a faster
 * form: a `Header`, a tab and the event.
 * @returns the text, or the error `VALUE_INVALID` or `TOO_LARGE`
 */
export function encodeMessage(message: AdapterMessage): string | RumeurError {
  try {
    const text = stringify(message);
    if (text.length <= MAX_LINE_LENGTH) return text;
    const problem = `a Socket.IO message has ${text.length} characters; the limit is ${MAX_LINE_LENGTH}`;
    return new RumeurError('TOO_LARGE', problem, { hint: 'send the data in smaller parts' });
  } catch (cause) {
    const hint = 'keep only serialisable values in socket.data, events and acknowledgements';
    return new RumeurError('VALUE_INVALID', `cannot encode a Socket.IO message: ${String(cause)}`, {
      hint,
      cause,
    });
  }
}

const isString = (value: unknown): boolean => typeof value === 'string';

function stringify({ type, nsp, data }: AdapterMessage): string {
  const { opts, position } = data;
  const hasOnlyStringRooms = opts?.rooms.every(isString) && opts.except.every(isString);
  if (opts && hasOnlyStringRooms && data.packet instanceof JsonEvent) {
    const header = [nsp, opts.rooms, opts.except, opts.flags ?? {}, position];
    return `${JSON.stringify(header)}\t${data.packet.json}`;
  }
  const { packet, isJson, ...fields } = data;
  const plain = packet instanceof JsonEvent ? packet.toPacket() : packet;
  const tagged = isJson ? tagAsJson(plain) : tagExactly(plain);
  const taggedFields = tagExactly(fields) as object;
  return JSON.stringify({ type, nsp, data: { ...taggedFields, packet: tagged } });
}

export function decodeMessage(text: string): AdapterMessage {
  if (text.startsWith('{')) return removeTags(JSON.parse(text)) as AdapterMessage;
  const tab = text.indexOf('\t');
  const [nsp, rooms, except, flags, position] = JSON.parse(text.slice(0, tab)) as Header;
  const packet = new JsonEvent(text.slice(tab + 1));
  return {
    type: MessageType.BROADCAST,
    nsp,
    data: { packet, opts: { rooms, except, flags }, position: position ?? undefined },
  };
}

function hasBinary(original: unknown): boolean {
  if (typeof original !== 'object' || original === null) return false;
  const value = hasToJson(original) && !isBinary(original) ? original.toJSON() : original;
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.some(hasBinary);
  return isBinary(value) || Object.values(value).some(hasBinary);
}

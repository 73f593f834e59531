import type { Socket } from 'socket.io';
import { MAX_COMBINED_LENGTH, MAX_PACKET_CALLS, REPLIES_EVENT } from '../../contract/pipelining.js';
import { JsonText } from '../../contract/value-codec.js';
import type { SessionUpdate } from '../../contract/client-handshake.js';

/**
 * Combines the replies to pipelined calls that finish in the same tick. It holds at most `MAX_COMBINED_LENGTH`
 * characters, so the limits on a client's backlog and bandwidth still apply between the calls of one packet.
 */
export class ReplyQueue {
  readonly #socket: Socket;
  readonly #takeUpdate: () => SessionUpdate | undefined;
  /** The replies of the next packet, as JSON. */
  #queued: string[] = [];
  #queuedLength = 0;

  /** @param takeUpdate returns the session update for a packet. It must not throw. */
  constructor(socket: Socket, takeUpdate: () => SessionUpdate | undefined) {
    this.#socket = socket;
    this.#takeUpdate = takeUpdate;
    // No event may overtake a reply. That includes the error that precedes a disconnection.
    socket.onAnyOutgoing(() => this.flush());
  }

  /** @throws if the body cannot be serialized, which affects no other reply */
  add(id: number, body: object): void {
    const text = `[${id},${formatBody(body)}]`;
    if (this.#queuedLength + text.length > MAX_COMBINED_LENGTH) this.flush();
    this.#queued.push(text);
    this.#queuedLength += text.length;
    const isFull = this.#queued.length === MAX_PACKET_CALLS || this.#queuedLength > MAX_COMBINED_LENGTH;
    if (isFull) this.flush();
    else if (this.#queued.length === 1) void Promise.resolve().then(() => this.flush());
  }

  flush(): void {
    if (this.#queued.length === 0) return;
    const replies = new JsonText(`[${this.#queued.join()}]`);
    this.#queued = [];
    this.#queuedLength = 0;
    this.#socket.emit(REPLIES_EVENT, { replies, seen: this.#takeUpdate() });
  }
}

/** The fields `ok`, `value` and `found`. */
const FOUND_REPLY_FIELD_COUNT = 3;

/** A library client gets all values as stored text, so a body has no `JsonText` and no binary data. */
function formatBody(body: { ok?: unknown; value?: unknown; found?: unknown }): string {
  const { ok, value, found } = body;
  const hasFoundText = ok === true && found === true && typeof value === 'string';
  if (!hasFoundText || Object.keys(body).length !== FOUND_REPLY_FIELD_COUNT) return JSON.stringify(body);
  // This is faster for the most frequent reply.
  return `{"ok":true,"value":${JSON.stringify(value)},"found":true}`;
}

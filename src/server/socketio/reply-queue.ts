import type { Socket } from 'socket.io';
import { PacketBuilder, REPLIES_EVENT } from '../../contract/pipelining.ts';
import { JsonText } from '../../contract/value-codec.ts';
import type { SessionUpdate } from '../../contract/client-handshake.ts';

/**
 * Combines the replies to pipelined calls that finish in the same tick. It holds at most `MAX_COMBINED_LENGTH`
 * characters, so the limits on a client's backlog and bandwidth still apply between the calls of one packet.
 */
export class ReplyQueue {
  readonly #socket: Socket;
  readonly #takeUpdate: () => SessionUpdate | undefined;
  #packet = new PacketBuilder();

  /** @param takeUpdate returns the session update for a packet. It must not throw. */
  constructor(socket: Socket, takeUpdate: () => SessionUpdate | undefined) {
    this.#socket = socket;
    this.#takeUpdate = takeUpdate;
    // No event may overtake a reply. That includes the error that precedes a disconnection.
    socket.onAnyOutgoing(() => this.flush());
  }

  /** @throws if the body cannot be serialized, which affects no other reply */
  add(id: number, body: { readonly value?: unknown }): void {
    const value = body.value instanceof Uint8Array ? body.value : undefined;
    // A library client gets values in their stored form, so a body has no `JsonText`.
    const text = JSON.stringify([id, value ? { ...body, value: null } : body]);
    if (!this.#packet.hasRoom(text, value)) this.flush();
    const packet = this.#packet;
    packet.add(text, value);
    if (packet.isFull) this.flush();
    else if (packet.count === 1) void Promise.resolve().then(() => this.flush());
  }

  flush(): void {
    const packet = this.#packet;
    if (packet.count === 0) return;
    this.#packet = new PacketBuilder();
    const replies = new JsonText(packet.formatItems());
    this.#socket.emit(REPLIES_EVENT, { replies, values: packet.joinValues(), seen: this.#takeUpdate() });
  }
}

/**
 * Automatic pipelining: the calls of one tick share a Socket.IO packet, and so do their replies. Only a library
 * client may use it. See docs/internals/protocol.md.
 */
import type { SessionUpdate } from './client-handshake.ts';

/**
 * Its first argument is a list of calls, each of the form `[id, event, header, ...arguments]`. The client
 * chooses the ids. The `lengths` and the `bytes` of `AttachedValues` may follow.
 */
export const CALLS_EVENT = 'calls';
/** Its argument is a `ReplyPacket`. */
export const REPLIES_EVENT = 'replies';

/** With larger packets, the client and the peer would wait for each other instead of working in parallel. */
export const MAX_PACKET_CALLS = 32;
/** A sender does not combine more characters than this. A longer call or reply gets a packet of its own. */
const MAX_COMBINED_LENGTH = 16_384;

/** The large values of a packet. They share one binary attachment, and the calls or replies omit them. */
export interface AttachedValues {
  /** The length of the value of each call or reply, or 0 if it has no attached value. */
  readonly lengths: readonly number[];
  readonly bytes: Uint8Array;
}

export interface ReplyPacket {
  /** In the order in which the calls have finished. A body has the same form as in an acknowledgement. */
  readonly replies: readonly (readonly [id: number, body: unknown])[];
  readonly values?: AttachedValues | undefined;
  readonly seen?: SessionUpdate | undefined;
}

/** Collects the calls or replies of one packet. */
export class PacketBuilder {
  /** The calls or replies, as JSON. */
  readonly #items: string[] = [];
  readonly #values: (Uint8Array | undefined)[] = [];
  #valueBytes = 0;
  #length = 0;

  get count(): number {
    return this.#items.length;
  }

  get isFull(): boolean {
    return this.count >= MAX_PACKET_CALLS || this.#length >= MAX_COMBINED_LENGTH;
  }

  /** Whether an item can join the earlier ones. */
  hasRoom(item: string, value?: Uint8Array): boolean {
    return this.#length + item.length + (value?.length ?? 0) <= MAX_COMBINED_LENGTH;
  }

  add(item: string, value?: Uint8Array): void {
    this.#items.push(item);
    this.#values.push(value);
    this.#valueBytes += value?.length ?? 0;
    this.#length += item.length + (value?.length ?? 0);
  }

  /** Returns the list of the items as JSON. */
  formatItems(): string {
    return `[${this.#items.join()}]`;
  }

  joinValues(): AttachedValues | undefined {
    if (this.#valueBytes === 0) return undefined;
    const lengths = this.#values.map((value) => value?.length ?? 0);
    const onlyValue = this.#values.find((value) => value?.length === this.#valueBytes);
    if (onlyValue) return { lengths, bytes: onlyValue };
    const bytes = new Uint8Array(this.#valueBytes);
    let end = 0;
    for (const value of this.#values) {
      if (!value) continue;
      bytes.set(value, end);
      end += value.length;
    }
    return { lengths, bytes };
  }
}

/** Returns the attached value of each call or reply. */
export function splitValues({ lengths, bytes }: AttachedValues): (Uint8Array | undefined)[] {
  // A browser receives an attachment as an `ArrayBuffer`.
  const view = ArrayBuffer.isView(bytes) ? bytes : new Uint8Array(bytes);
  let end = 0;
  return lengths.map((length) => {
    end += length;
    return length === 0 ? undefined : view.subarray(end - length, end);
  });
}

/**
 * Automatic pipelining: the calls of one tick share a Socket.IO packet, and so do their replies. Only a library
 * client may use it, once the peer has announced `packetCalls`. See docs/internals/protocol.md.
 */
import type { SessionUpdate } from './client-handshake.js';

/** Its argument is a list of calls, each of the form `[id, event, ...arguments]`. The client chooses the ids. */
export const CALLS_EVENT = 'calls';
/** Its argument is a `ReplyPacket`. */
export const REPLIES_EVENT = 'replies';

/** With larger packets, the client and the peer would wait for each other instead of working in parallel. */
export const MAX_PACKET_CALLS = 32;
/** A sender does not combine more characters than this. A longer call or reply gets a packet of its own. */
export const MAX_COMBINED_LENGTH = 16_384;

export interface ReplyPacket {
  /** In the order in which the calls have finished. A body has the same form as in an acknowledgement. */
  readonly replies: readonly (readonly [id: number, body: unknown])[];
  readonly seen?: SessionUpdate | undefined;
}

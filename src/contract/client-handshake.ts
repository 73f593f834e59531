/** How a client finds a peer, and how `rumeur/client` introduces itself. */
import type { ValueLimits } from './json.js';

export { CLIENTS_PATH, parsePeerUrl } from '../model/base/addresses.js';

/** In the `auth` of a Socket.IO client: values travel as stored text, and the peer emits `LIMITS_EVENT`. */
export const LIBRARY_HANDSHAKE = { values: 'stored' } as const;

/** The first event to such a client. Its argument is `LibraryLimits`. */
export const LIMITS_EVENT = 'limits';

export interface LibraryLimits extends ValueLimits {
  /** The peer disconnects a client that sends a larger message. */
  readonly messageBytes: number;
}

export { CLIENTS_PATH } from '../model/base/addresses.ts';

/** The path on which peers connect to each other. */
export const PEERS_PATH = '/rumeur/';
/** The path prefix of the HTTP API when the peer shares an application's server. */
export const ATTACHED_PREFIX = '/rumeur';
/** The path at which a secure peer proves its membership to a client. The anchor's fingerprint follows. */
export const MEMBERSHIP_PATH = '/rumeur/membership/';
/** The `Upgrade` header value that a member of a secure cluster sends to `PEERS_PATH`. */
export const TLS_UPGRADE = 'TLS/1.3';

/** The path on which peers connect to each other. */
export const PEERS_PATH = '/rumeur/';
/**
 * The Socket.IO path for clients that works at every peer. A peer with its own port also serves Socket.IO's
 * default path. On a shared server the default path belongs to the application.
 */
export const CLIENTS_PATH = '/rumeur/socket.io/';
/** The HTTP API of a peer on a shared server has this prefix. */
export const ATTACHED_PREFIX = '/rumeur';
/** What a member of a secure cluster asks for there, in `Upgrade`. */
export const TLS_UPGRADE = 'TLS/1.3';

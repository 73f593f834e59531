import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { RequestCheckResult } from './origin-check.ts';

/** Screens the connections and requests of a secure peer. It replaces the plain origin check. */
export interface ConnectionFilter {
  checkRequest(request: IncomingMessage): RequestCheckResult;
  /**
   * Whether a connection is authenticated. At the connection limit, unauthenticated connections are closed
   * first.
   */
  isAuthenticated(socket: Socket): boolean;
  /**
   * Counts a rejected request as a failure against the client's IP address. A rejected request never reaches
   * a handler, so this is the only quota that limits it.
   */
  recordRejected(request: IncomingMessage): void;
  /**
   * Screens a new connection to the peer's own port.
   * @param onReady is called later with the socket to read requests from, which is either `plain` or a TLS
   *   socket that wraps it
   * @returns false if the caller must close the connection
   */
  accept(plain: Socket, onReady: (socket: Socket) => void): boolean;
}

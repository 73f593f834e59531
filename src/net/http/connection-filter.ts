import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { RequestCheckResult } from './origin-check.js';

/** Screens the connections and requests of a secure peer. It replaces the plain origin check. */
export interface ConnectionFilter {
  checkRequest(request: IncomingMessage): RequestCheckResult;
  /** Whether a connection keeps its place when all are taken. */
  isAuthenticated(socket: Socket): boolean;
  /** Charges the client's address for a request that reached no handler, and so no quota. */
  recordRejected(request: IncomingMessage): void;
  /**
   * A connection has come to the peer's own port. @returns whether it may stay
   * @param onReady gets, later, the socket to read requests from: the same, or TLS within it
   */
  accept(plain: Socket, onReady: (socket: Socket) => void): boolean;
}

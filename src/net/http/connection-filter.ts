import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Verdict } from './origin-check.js';

/** What a secure peer has in the place of the guard alone. */
export interface Fence {
  judge(request: IncomingMessage): Verdict;
  /** Whether a connection keeps its place when all are taken. */
  isKnown(socket: Socket): boolean;
  /** A request has got to no door, where its caller would have paid for it. */
  wasted(request: IncomingMessage): void;
  /**
   * A connection has come to the peer's own port. @returns whether it may stay
   * @param speak gets, later, the socket to read requests from: the same, or TLS within it
   */
  receive(plain: Socket, speak: (socket: Socket) => void): boolean;
}

import type { Server } from 'node:http';
import type { Socket } from 'socket.io';
import type { Pass } from '../../services/dispatcher.js';

/** What stands before the events of a secure peer. */
export interface Usher {
  /** @returns a server that gets what comes to this one, each request in its turn */
  behind(outer: Server): Server;
  /** A connection that is no client yet. */
  knocks(connection: Socket['conn']): void;
  /** @param seat takes a place for who may come in. @throws `UNAUTHENTICATED`, `RATE_LIMITED`, `OVERLOADED` */
  admit(client: Socket, seat: () => void): Pass;
}

import type { Server, Socket } from 'socket.io';
import { IdleConnections } from '../../net/idle-connections.ts';
import { overloaded } from './limits.ts';

type Connection = Socket['conn'];

/**
 * The number of connections accepted beyond the client limit, so that rejected clients can receive an error
 * message.
 */
const MAX_HANDSHAKES = 100;
/** The slots beyond the client limit, so that an operator can find out which clients have filled the peer. */
const MAX_SPARE_SLOTS = 8;

/**
 * Limits the number of clients. A client counts against the limit from admission until its connection closes.
 * Clients that have never sent a request are disconnected to make room for new ones.
 */
export class ConnectionLimiter {
  readonly #maxClients: number;
  readonly #handshaking = new IdleConnections<Connection>();
  readonly #connected = new IdleConnections<Connection>();
  #taken = 0;

  constructor(maxClients: number) {
    this.#maxClients = maxClients;
  }

  /** Whether a new connection can be accepted. This method may close an idle connection to make room. */
  canAccept({ engine }: Server): boolean {
    if (engine.clientsCount < this.#maxClients + MAX_HANDSHAKES) return true;
    if (evictOldest(this.#handshaking)) return true;
    return evictOldest(this.#connected);
  }

  /** Registers a connection that has not been admitted yet. */
  onConnection(connection: Connection): void {
    this.#handshaking.add(connection);
    connection.once('close', () => {
      this.#handshaking.delete(connection);
      this.#connected.delete(connection);
    });
  }

  /**
   * Reserves a slot for a client.
   * @throws `OVERLOADED`
   */
  enter(connection: Connection, isOperator: boolean): void {
    const spareSlots = isOperator ? MAX_SPARE_SLOTS : 0;
    let hasRoom = this.#taken < this.#maxClients + spareSlots;
    if (!hasRoom) hasRoom = evictOldest(this.#connected);
    if (!hasRoom) {
      throw overloaded(
        `this peer has reached its limit of ${this.#maxClients} clients`,
        'connect to another peer, or raise limits.clients. The command `clients` lists the connected clients',
      );
    }
    // A refused connection stays evictable, so that it cannot keep an operator out.
    this.#handshaking.delete(connection);
    this.#taken++;
    // Never evict an operator: an ordinary client would take its spare slot.
    if (!isOperator) this.#connected.add(connection);
    connection.once('close', () => this.#taken--);
  }

  /**
   * Records that a connection has sent a request. From then on, the connection is never closed to make room
   * for a new client.
   */
  markActive(connection: Connection): void {
    this.#connected.delete(connection);
  }
}

/** Closes the oldest idle connection and discards its backlog. Returns whether there was one. */
function evictOldest(idle: IdleConnections<Connection>): boolean {
  const oldest = idle.takeOldest();
  if (!oldest) return false;
  const discardsBacklog = true;
  oldest.close(discardsBacklog);
  return true;
}

import type { Server, Socket } from 'socket.io';
import { IdleConnections } from '../../net/idle-connections.js';
import { overloaded } from './limits.js';

type Connection = Socket['conn'];

/** Connections beyond the clients inside that are let in to be told why they are refused. */
const MAX_HANDSHAKES = 100;

/** Counts the clients inside, from before they are let in until their connection has closed. Who is silent makes room for others. */
export class ConnectionLimiter {
  readonly #maxClients: number;
  readonly #handshaking = new IdleConnections<Connection>();
  readonly #connected = new IdleConnections<Connection>();
  #taken = 0;

  constructor(maxClients: number) {
    this.#maxClients = maxClients;
  }

  /** Whether one more may connect. */
  canAccept({ engine }: Server): boolean {
    return (
      engine.clientsCount < this.#maxClients + MAX_HANDSHAKES ||
      evictOldest(this.#handshaking) ||
      evictOldest(this.#connected)
    );
  }

  /** A connection that is no client yet. */
  onConnection(connection: Connection): void {
    this.#handshaking.add(connection);
    connection.once('close', () => {
      this.#handshaking.delete(connection);
      this.#connected.delete(connection);
    });
  }

  /** Takes a place for a client. @throws `OVERLOADED` */
  enter(connection: Connection): void {
    this.#handshaking.delete(connection);
    if (this.#taken >= this.#maxClients && !evictOldest(this.#connected)) {
      throw overloaded(
        `this peer serves ${this.#maxClients} clients, which is its limit`,
        'connect to another peer',
      );
    }
    this.#taken++;
    this.#connected.add(connection);
    connection.once('close', () => this.#taken--);
  }

  /** It has asked for something: from now on its place is its own. */
  markActive(connection: Connection): void {
    this.#connected.delete(connection);
  }
}

function evictOldest(silent: IdleConnections<Connection>): boolean {
  const oldest = silent.takeOldest();
  oldest?.close(true);
  return oldest !== undefined;
}

import type { Server, Socket } from 'socket.io';
import { IdleConnections } from '../../net/idle-connections.js';
import { overloaded } from './limits.js';

type Connection = Socket['conn'];

/** Connections beyond the clients inside that are let in to be told why they are refused. */
const DOORSTEP = 100;

/** Counts the clients inside, from before they are let in until their connection has closed. Who is silent makes room for others. */
export class Door {
  readonly #places: number;
  readonly #outside = new IdleConnections<Connection>();
  readonly #inside = new IdleConnections<Connection>();
  #taken = 0;

  constructor(places: number) {
    this.#places = places;
  }

  /** Whether one more may connect. */
  isOpen({ engine }: Server): boolean {
    return (
      engine.clientsCount < this.#places + DOORSTEP || makesRoom(this.#outside) || makesRoom(this.#inside)
    );
  }

  /** A connection that is no client yet. */
  knocks(connection: Connection): void {
    this.#outside.add(connection);
    connection.once('close', () => {
      this.#outside.delete(connection);
      this.#inside.delete(connection);
    });
  }

  /** Takes a place for a client. @throws `OVERLOADED` */
  enter(connection: Connection): void {
    this.#outside.delete(connection);
    if (this.#taken >= this.#places && !makesRoom(this.#inside)) {
      throw overloaded(
        `this peer serves ${this.#places} clients, which is its limit`,
        'connect to another peer',
      );
    }
    this.#taken++;
    this.#inside.add(connection);
    connection.once('close', () => this.#taken--);
  }

  /** It has asked for something: from now on its place is its own. */
  spoke(connection: Connection): void {
    this.#inside.delete(connection);
  }
}

function makesRoom(silent: IdleConnections<Connection>): boolean {
  const oldest = silent.takeOldest();
  oldest?.close(true);
  return oldest !== undefined;
}

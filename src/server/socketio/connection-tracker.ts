import type { IncomingMessage, Server as HttpServer } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Server, Socket } from 'socket.io';
import { waitAtMost } from '../../plumbing/async/abort.ts';

/**
 * Tracks the Engine.IO connections and their sockets, so that shutdown can close them within a time limit.
 */
export class ConnectionTracker {
  readonly #open = new Set<Socket['conn']>();
  readonly #upgraded = new Set<Duplex>();
  readonly #stopTracking: () => void;

  constructor(httpServer: HttpServer, io: Server, path: string) {
    io.engine.on('connection', (connection: Socket['conn']) => {
      this.#open.add(connection);
      connection.once('close', () => this.#open.delete(connection));
    });
    const track = (request: IncomingMessage, socket: Duplex): void => {
      if (!request.url?.startsWith(path)) return;
      this.#upgraded.add(socket);
      socket.once('close', () => this.#upgraded.delete(socket));
    };
    httpServer.on('upgrade', track);
    this.#stopTracking = () => httpServer.off('upgrade', track);
  }

  /** Closes all connections, after waiting at most `ms` milliseconds for buffered data to be sent. */
  async close(ms: number): Promise<void> {
    for (const connection of this.#open) {
      // Close long-polling connections without flushing. Otherwise Engine.IO would wait 30 seconds for a
      // client that is not polling right now.
      const discardsBacklog = connection.transport.name === 'polling';
      connection.close(discardsBacklog);
    }
    const closings = Array.from(this.#upgraded, whenClosed);
    await waitAtMost(Promise.all(closings), ms);
    for (const socket of this.#upgraded) socket.destroy();
    this.#stopTracking();
  }
}

const whenClosed = (socket: Duplex): Promise<void> =>
  new Promise((resolve) => socket.once('close', () => resolve()));

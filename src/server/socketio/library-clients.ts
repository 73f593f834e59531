/** The peer's side of `LIBRARY_HANDSHAKE`: its version, the shutdown notice, and the expiry of requests. */
import type { Socket } from 'socket.io';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import {
  type CallHeader,
  createClientMismatchError,
  ITEMS_HANDSHAKE,
  LIBRARY_HANDSHAKE,
  NOT_STARTED,
  STOPPING_EVENT,
} from '../../contract/client-handshake.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { MAX_RTT_MS } from '../../model/base/supported-links.ts';

/** How long a stopping peer waits for its library clients to disconnect, in milliseconds. */
export const MAX_DRAIN_MS = 3_000;
/** A library client does not give up on a peer that reports progress at least this often. */
const MAX_PROGRESS_GAP_MS = 1_000;

export const isLibraryClient = ({ handshake }: Socket): boolean =>
  handshake.auth['values'] === LIBRARY_HANDSHAKE.values;

export const acceptsItems = (socket: Socket): boolean =>
  isLibraryClient(socket) && socket.handshake.auth['items'] === ITEMS_HANDSHAKE.items;

/** @throws `PROTOCOL_MISMATCH` for a library client of another version */
export function checkProtocol(socket: Socket): void {
  if (!isLibraryClient(socket)) return;
  if (socket.handshake.auth['protocol'] !== LIBRARY_HANDSHAKE.protocol) throw createClientMismatchError();
}

/** The connected library clients. */
export class LibraryClients {
  /** Whether the clients have been notified of the shutdown. */
  isDraining = false;
  /** For each client, the function that ends its streams and waits. */
  readonly #sockets = new Map<Socket, () => void>();

  add(socket: Socket, endWaits: () => void): void {
    this.#sockets.set(socket, endWaits);
    socket.once('disconnect', () => this.#sockets.delete(socket));
    if (this.isDraining) socket.emit(STOPPING_EVENT);
  }

  /** Notifies the current clients, and waits until they have received their replies and disconnected. */
  async move(withinMs = MAX_DRAIN_MS): Promise<void> {
    const sockets = [...this.#sockets.keys()];
    const disconnects = sockets.map((socket) => new Promise((resolve) => socket.once('disconnect', resolve)));
    for (const socket of sockets) socket.emit(STOPPING_EVENT);
    await waitAtMost(Promise.all(disconnects), withinMs);
  }

  /** Like `move`, but also notifies the clients that connect later. */
  drain(withinMs?: number): Promise<void> | undefined {
    this.isDraining = true;
    return this.#sockets.size > 0 ? this.move(withinMs) : undefined;
  }

  /** Ends the streams and the lock requests of all clients. A client repeats them on its next connection. */
  endWaits(): void {
    for (const endWaits of this.#sockets.values()) endWaits();
  }
}

/**
 * Rejects the late requests of one client. A request can wait in a socket buffer while this peer is frozen or
 * unreachable. Meanwhile, its client may write a newer value at another peer. The late request must not
 * overwrite that value.
 */
export class RequestExpiry {
  /** The first and the last time of the current series of progress reports. */
  #progressSince = Infinity;
  #progressAt = -Infinity;

  /** Call it whenever the peer reports the progress of an upload to the client. */
  onProgress(): void {
    const now = performance.now();
    if (now - this.#progressAt > MAX_PROGRESS_GAP_MS) this.#progressSince = now;
    this.#progressAt = now;
  }

  /** @throws `OVERLOADED` if the request has expired */
  check({ notAfter, deadline }: CallHeader): void {
    if (notAfter === undefined || !this.#hasExpired(notAfter, deadline ?? notAfter)) return;
    const message = 'the request expired before this peer read it; nothing was written';
    throw new RumeurError('OVERLOADED', message, { hint: 'try again', details: NOT_STARTED });
  }

  #hasExpired(notAfter: number, deadline: number): boolean {
    const now = performance.now();
    if (now <= notAfter) return false;
    if (now > deadline) return true;
    // The client is still waiting if the first report has reached it in time, and the reports have not paused.
    const hasStartedInTime = this.#progressSince + MAX_RTT_MS / 2 <= notAfter;
    const isMoving = now - this.#progressAt <= MAX_PROGRESS_GAP_MS;
    return !hasStartedInTime || !isMoving;
  }
}

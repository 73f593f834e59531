/** The peer's side of `CLUSTER_HANDSHAKE`: the shutdown notice, and the expiry and conditions of requests. */
import type { Socket } from 'socket.io';
import { waitAtMost } from '../../contract/abort.js';
import { NOT_STARTED, STOPPING_EVENT } from '../../contract/cluster-handshake.js';
import { RumeurError } from '../../model/base/errors.js';
import { type Operation, type Services, withReplayCondition } from '../../services/dispatcher.js';

/** How long a stopping peer waits for its cluster clients to disconnect, in milliseconds. */
const MAX_DRAIN_MS = 3_000;

/** The connected cluster clients. */
export class ClusterClients {
  /** Whether the clients have been notified of the shutdown. */
  isDraining = false;
  readonly #sockets = new Set<Socket>();
  #onEmpty: (() => void) | undefined;

  add(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('disconnect', () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#onEmpty?.();
    });
    if (this.isDraining) socket.emit(STOPPING_EVENT);
  }

  /** Notifies the clients, and waits until they have received their replies and disconnected. */
  drain(): Promise<void> | undefined {
    this.isDraining = true;
    if (this.#sockets.size === 0) return undefined;
    for (const socket of this.#sockets) socket.emit(STOPPING_EVENT);
    const emptied = new Promise<void>((resolve) => {
      this.#onEmpty = resolve;
    });
    return waitAtMost(emptied, MAX_DRAIN_MS);
  }
}

/**
 * Checks the `notAfter` option and unsets it. A request can wait in a socket buffer while this peer is frozen
 * or unreachable. Meanwhile, its client may write a newer value at another peer. The late request must not
 * overwrite that value.
 * @throws `OVERLOADED` if the request has expired
 */
export function consumeExpiry(options: unknown): void {
  const fields = options as { notAfter?: unknown } | null | undefined;
  if (typeof fields?.notAfter !== 'number') return;
  if (performance.now() > fields.notAfter) {
    throw new RumeurError('OVERLOADED', 'the request expired before this peer read it; nothing was written', {
      hint: 'try again',
      details: NOT_STARTED,
    });
  }
  fields.notAfter = undefined;
}

/** Unsets the `requires` option, and returns the variant of the operation that enforces it. */
export function consumeReplayCondition(
  placement: Services['placement'],
  operation: Operation,
  options: unknown,
): Operation {
  const fields = options as { requires?: unknown } | null | undefined;
  if (!fields) return operation;
  const { requires } = fields;
  if (requires !== 'leader' && requires !== 'own-copy') return operation;
  const conditional = withReplayCondition(placement, operation, requires);
  fields.requires = undefined;
  return conditional;
}

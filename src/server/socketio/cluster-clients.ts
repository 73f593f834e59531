/** The peer's side of `CLUSTER_HANDSHAKE`: the shutdown notice, and the expiry and conditions of requests. */
import type { Socket } from 'socket.io';
import { waitAtMost } from '../../contract/abort.js';
import { NOT_STARTED, STOPPING_EVENT } from '../../contract/cluster-handshake.js';
import { RumeurError } from '../../model/base/errors.js';
import { MAX_RTT_MS } from '../../model/base/supported-links.js';
import { type Operation, type Services, withReplayCondition } from '../../services/dispatcher.js';

/** How long a stopping peer waits for its cluster clients to disconnect, in milliseconds. */
const MAX_DRAIN_MS = 3_000;
/** A cluster client does not give up on a peer that reports progress at least this often. */
const MAX_PROGRESS_GAP_MS = 1_000;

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

  /**
   * Checks the options `notAfter` and `deadline`, and unsets them.
   * @throws `OVERLOADED` if the request has expired
   */
  consume(options: unknown): void {
    const fields = options as { notAfter?: unknown; deadline?: unknown } | null | undefined;
    if (typeof fields?.notAfter !== 'number') return;
    const deadline = typeof fields.deadline === 'number' ? fields.deadline : fields.notAfter;
    if (this.#hasExpired(fields.notAfter, deadline)) {
      const message = 'the request expired before this peer read it; nothing was written';
      throw new RumeurError('OVERLOADED', message, { hint: 'try again', details: NOT_STARTED });
    }
    fields.notAfter = undefined;
    fields.deadline = undefined;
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

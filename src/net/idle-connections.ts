/** A connection must be idle for this long before it can be closed to make room for a new one. */
const GRACE_MS = 1_000;

/**
 * Tracks idle connections, oldest first. A server at its connection limit closes the oldest one to admit a
 * new one.
 */
export class IdleConnections<T> {
  readonly #since = new Map<T, number>();

  add(connection: T): void {
    this.#since.set(connection, performance.now());
  }

  /** Removes a connection that has become active or has closed. */
  delete(connection: T): void {
    this.#since.delete(connection);
  }

  /** Removes and returns the oldest connection, or `undefined` if none has been idle for long enough. */
  takeOldest(): T | undefined {
    const [oldest] = this.#since;
    if (!oldest) return undefined;
    const [connection, idleSince] = oldest;
    if (performance.now() - idleSince < GRACE_MS) return undefined;
    this.#since.delete(connection);
    return connection;
  }
}

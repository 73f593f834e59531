/** Who has just come is given so long to say something, milliseconds. */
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

  /** It has said something, or is gone. */
  delete(connection: T): void {
    this.#since.delete(connection);
  }

  /** Takes out who is to go; `undefined` where nobody has been silent for long. */
  takeOldest(): T | undefined {
    const [oldest] = this.#since;
    if (!oldest || performance.now() - oldest[1] < GRACE_MS) return undefined;
    this.#since.delete(oldest[0]);
    return oldest[0];
  }
}

/** Who has just come is given so long to say something, milliseconds. */
const GRACE_MS = 1_000;

/**
 * Those who have come and said nothing yet. A place is for who uses it: when all are taken, who has been silent for longest
 * makes room for one more.
 */
export class Silent<T> {
  readonly #since = new Map<T, number>();

  came(one: T): void {
    this.#since.set(one, performance.now());
  }

  /** It has said something, or is gone. */
  forget(one: T): void {
    this.#since.delete(one);
  }

  /** Takes out who is to go; `undefined` where nobody has been silent for long. */
  takeOldest(): T | undefined {
    const [oldest] = this.#since;
    if (!oldest || performance.now() - oldest[1] < GRACE_MS) return undefined;
    this.#since.delete(oldest[0]);
    return oldest[0];
  }
}

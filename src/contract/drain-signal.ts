/** Data that a receiver has not read yet. */
export interface Backlog {
  readonly bytes: number;
  /** Resolves when `bytes` may have fallen, or when the receiver has gone. The caller must then check again. */
  whenDrained(): Promise<void>;
}

/** A condition variable, such as for senders that wait for room. It allocates nothing while none waits. */
export class DrainSignal {
  #next: Promise<void> | undefined;
  #resolve: (() => void) | undefined;

  /** Resolves at the next `notify`. */
  wait(): Promise<void> {
    this.#next ??= new Promise((resolve) => {
      this.#resolve = resolve;
    });
    return this.#next;
  }

  notify(): void {
    this.#resolve?.();
    this.#resolve = undefined;
    this.#next = undefined;
  }
}

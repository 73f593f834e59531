/** Lets callers wait until a state may have changed. It allocates nothing while none waits. */
export class ConditionVariable {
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

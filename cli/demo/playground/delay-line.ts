/** Does things later, and in the order in which they came, also where the delay has become shorter between two. */
export class DelayLine {
  readonly #waiting: { readonly dueAt: number; readonly deed: () => void }[] = [];
  #timer: NodeJS.Timeout | undefined;

  after(delayMs: number, deed: () => void): void {
    if (delayMs === 0 && this.#waiting.length === 0) return deed();
    this.#waiting.push({ dueAt: performance.now() + delayMs, deed });
    if (this.#waiting.length === 1) this.#doUntil(performance.now());
  }

  /** Does all that waits, now. */
  flush(): void {
    this.#doUntil(Infinity);
  }

  #doUntil(now: number): void {
    while (this.#waiting[0] && this.#waiting[0].dueAt <= now) this.#waiting.shift()?.deed();
    clearTimeout(this.#timer);
    const [next] = this.#waiting;
    if (next) this.#timer = setTimeout(() => this.#doUntil(performance.now()), next.dueAt - now);
  }
}

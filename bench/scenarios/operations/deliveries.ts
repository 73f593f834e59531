/** Counts the copies of each message, so that a call can end when all receivers have its message. */
export class Deliveries {
  readonly #receivers: number;
  readonly #pending = new Map<number, { missing: number } & PromiseWithResolvers<undefined>>();

  constructor(receivers: number) {
    this.#receivers = receivers;
  }

  /** Resolves when `send` has, and every receiver has reported the message with this index. */
  deliver(index: number, send: () => unknown): Promise<unknown> {
    const pending = { missing: this.#receivers, ...Promise.withResolvers<undefined>() };
    this.#pending.set(index, pending);
    return Promise.all([pending.promise, send()]);
  }

  report(message: unknown): void {
    const { index } = message as { index: number };
    const pending = this.#pending.get(index);
    if (!pending) return;
    pending.missing--;
    if (pending.missing > 0) return;
    this.#pending.delete(index);
    pending.resolve(undefined);
  }

  /** Reports the items of a stream until it ends. Its failure fails the pending messages. */
  async follow<T>(stream: AsyncIterable<T>, getMessage: (item: T) => unknown): Promise<void> {
    try {
      for await (const item of stream) this.report(getMessage(item));
    } catch (error) {
      for (const { reject } of this.#pending.values()) reject(error);
    }
  }
}

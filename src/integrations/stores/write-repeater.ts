import { hasCode } from './has-code.ts';

interface PendingWrite {
  /** The result of a later call that has replaced or deleted what this write stores. */
  successor?: Promise<unknown>;
}

/** Runs a write again if its outcome is unknown, as when the process that ran the peer has ended. */
export function repeatOnce<R>(write: () => Promise<R>): Promise<R> {
  return write().catch((error: unknown) => {
    if (!hasCode(error, 'OUTCOME_UNKNOWN')) throw error;
    return write();
  });
}

/** Like `repeatOnce`, but never repeats a write after a later one of the same key, which would undo that one. */
export class WriteRepeater {
  readonly #latest = new Map<string, PendingWrite>();

  /**
   * @param keys the keys that the write replaces or deletes unconditionally
   * @returns `undefined` if the outcome is unknown, but a later write has made it irrelevant
   */
  run<R>(keys: readonly string[], write: () => Promise<R>): Promise<R | undefined> {
    const pending: PendingWrite = {};
    const result = this.#attempt(keys, pending, write);
    for (const key of new Set(keys)) {
      const previous = this.#latest.get(key);
      if (previous) previous.successor = result;
      this.#latest.set(key, pending);
    }
    return result;
  }

  /** Keeps the pending writes of a range from being repeated after `cleared`. */
  supersede(isInRange: (key: string) => boolean, cleared: Promise<unknown>): void {
    for (const [key, pending] of this.#latest) {
      if (isInRange(key)) pending.successor = cleared;
    }
  }

  async #attempt<R>(
    keys: readonly string[],
    pending: PendingWrite,
    write: () => Promise<R>,
  ): Promise<R | undefined> {
    try {
      return await write();
    } catch (error) {
      if (!hasCode(error, 'OUTCOME_UNKNOWN')) throw error;
      if (!pending.successor) return await write();
      // The successor may have replaced only some keys of a batch.
      if (keys.length > 1) throw error;
      const [{ status }] = await Promise.allSettled([pending.successor]);
      if (status === 'rejected') throw error;
      return undefined;
    } finally {
      for (const key of keys) {
        if (this.#latest.get(key) === pending) this.#latest.delete(key);
      }
    }
  }
}

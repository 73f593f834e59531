/**
 * Runs the calls of one key in the order in which they were made, whichever peers they go to and however
 * often they are retried. Consecutive reads run concurrently, and so do consecutive increments.
 */
import type { KeyAccess } from './call-route.js';
import { createLatch, type Latch } from './latch.js';

/** Consecutive calls of one key that may run concurrently. */
export interface CallGroup {
  readonly key: string;
  readonly access: KeyAccess;
  unsettled: number;
  next: CallGroup | undefined;
  /** Present while an earlier group of the key has unsettled calls. */
  blocked: Latch | undefined;
}

export class CallOrder {
  /** The newest group of each key that has unsettled calls. */
  readonly #newest = new Map<string, CallGroup>();

  get size(): number {
    return this.#newest.size;
  }

  /**
   * Registers a call. The caller must then wait for `whenFree`. It must call `leave` exactly once, even if
   * the call times out while it waits.
   * @param keys distinct keys
   */
  enter(keys: readonly string[], access: KeyAccess): CallGroup[] {
    return keys.map((key) => {
      const newest = this.#newest.get(key);
      // Consecutive reads share a group, and so do consecutive increments. Each write has its own.
      if (newest?.access === access && access !== 'write') {
        newest.unsettled++;
        return newest;
      }
      // A group is blocked only if another one precedes it.
      const group = { key, access, unsettled: 1, next: undefined, blocked: newest && createLatch() };
      if (newest) newest.next = group;
      this.#newest.set(key, group);
      return group;
    });
  }

  /** Resolves when the earlier calls have settled. Returns `undefined` if they already have. */
  whenFree(groups: readonly CallGroup[]): Promise<unknown> | undefined {
    if (!groups.some(({ blocked }) => blocked)) return undefined;
    return Promise.all(groups.flatMap(({ blocked }) => blocked?.promise ?? []));
  }

  leave(groups: readonly CallGroup[]): void {
    for (const group of groups) {
      group.unsettled--;
      this.#releaseAfter(group);
    }
  }

  /** Releases the group after a finished one. If all of its calls have left already, it is finished too. */
  #releaseAfter(first: CallGroup): void {
    let group = first;
    while (group.unsettled === 0 && !group.blocked) {
      if (!group.next) {
        this.#newest.delete(group.key);
        return;
      }
      group = group.next;
      group.blocked?.release();
      group.blocked = undefined;
    }
  }
}

import { Buffer } from 'node:buffer';
import { RumeurError } from '../../data/base/errors.js';
import { type Deed, MAX_LOCK_NAME_BYTES, type Verdict } from '../../data/deed.js';
import { checkString } from '../values.js';
import { type Grant, insist, type LockDoor, locked, lockLost, type Wish } from './lock-door.js';
import type { LockState } from './lock-types.js';

interface Way {
  readonly patienceMs: number;
  readonly isClosed: boolean;
  ask(deed: Deed, withinMs?: number): Promise<Verdict>;
}

/** The locks of one bucket, at any peer: a follower hands these deeds to its leader whatever its config says. */
export class BucketLocks implements LockDoor {
  readonly patienceMs: number;
  readonly #way: Way;
  readonly #by: string;

  /** @param by what people call this peer */
  constructor(way: Way, by: string) {
    this.patienceMs = way.patienceMs;
    this.#way = way;
    this.#by = by;
  }

  async lock(wish: Wish): Promise<Grant> {
    const deed = { do: 'lock', ...wish, by: this.#by } as const;
    const { held } = await this.#way.ask(deed, wish.waitMs + this.patienceMs);
    if (held) return held;
    throw locked(wish.name);
  }

  /** The same for who asks but once: a leader that falls meanwhile costs him neither the answer nor his place. */
  wait(wish: Wish): Promise<Grant> {
    const since = performance.now();
    const gone = (): number => performance.now() - since;
    return insist(
      () =>
        this.lock({ ...wish, waitMs: Math.max(0, wish.waitMs - gone()), waitedMs: wish.waitedMs + gone() }),
      () => !this.#way.isClosed && gone() < Math.max(wish.waitMs, this.patienceMs),
    );
  }

  async renew(name: string, id: string): Promise<Grant> {
    const { held } = await this.#way.ask({ do: 'renew', name, id });
    if (held) return held;
    throw lockLost(name, 'it is not held under this id');
  }

  /** @returns whether it was held under this id */
  async unlock(name: string, id: string): Promise<boolean> {
    return (await this.#way.ask({ do: 'unlock', name, id })).held !== undefined;
  }

  async query(): Promise<LockState> {
    const { locks = [] } = await this.#way.ask({ do: 'locks' });
    return {
      held: locks.filter(({ token }) => token !== undefined),
      pending: locks.filter(({ token }) => token === undefined),
    };
  }
}

/** @throws `ARGUMENT_INVALID` */
export function lockWord(given: unknown, what: 'name' | 'id'): string {
  checkString(given, `the ${what} of a lock`);
  if (given !== '' && given.isWellFormed() && Buffer.byteLength(given) <= MAX_LOCK_NAME_BYTES) return given;
  throw new RumeurError(
    'ARGUMENT_INVALID',
    `the ${what} of a lock is Unicode of 1 to ${MAX_LOCK_NAME_BYTES} bytes`,
  );
}

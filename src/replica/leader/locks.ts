import { RumeurError } from '../../data/base/errors.js';
import { getOrMake } from '../../data/base/get-or-make.js';
import { Buffer } from 'node:buffer';
import { type LockRow, type LockWish, MAX_LOCK_NAME_BYTES, type Verdict } from '../../data/deed.js';
import type { Turn } from '../turn.js';
import { MOST_LOCKS, MOST_SHARING } from './bounds.js';
import type { Hall } from './hall.js';
import type { Leader } from './leader.js';
import type { Petition } from './petition.js';
import { LOCK_PREFIX, recordIn } from './records.js';

/** As it is written. */
interface Holder extends Pick<LockWish, 'id' | 'mode' | 'ttlMs' | 'by'> {
  /** The number of the write that gave it. */
  readonly token: number;
}

interface Waiter {
  readonly wish: LockWish;
  readonly petition: Petition;
  readonly since: number;
  until: number;
}

interface Lock {
  /** With when their time is over. */
  readonly holders: Map<Holder, number>;
  /** Whoever has waited longest comes first. */
  waiters: Waiter[];
}

/**
 * The locks of a bucket at its leader. Who holds one is written; its time runs on this peer's monotonic clock alone, and a new
 * leader starts it anew (rule 19). So a renewal writes nothing.
 */
export class Locks {
  /** When somebody's time may be over. */
  dueAt = 0;
  readonly #leader: Leader;
  readonly #locks = new Map<string, Lock>();

  /** The store must show all that is decided. */
  constructor({ core, ledger }: Hall, leader: Leader, { now }: Turn) {
    this.#leader = leader;
    for (const [entry] of core.view.cells(ledger.bucket.name, { prefix: LOCK_PREFIX })) {
      const holders = recordIn(entry) as Holder[] | undefined;
      if (!entry || !holders) continue;
      const timed = new Map(holders.map((holder) => [holder, now + holder.ttlMs]));
      this.#locks.set(entry.key.slice(LOCK_PREFIX.length), { holders: timed, waiters: [] });
    }
  }

  /** Answers when he has it, or has waited as long as he would. @throws RumeurError `BUSY`, `ARGUMENT_INVALID` */
  request(turn: Turn, wish: LockWish, petition: Petition): void {
    const { name, id, by, waitMs, waitedMs } = wish;
    if ([name, id, by].some((text) => Buffer.byteLength(text) > MAX_LOCK_NAME_BYTES || !text.isWellFormed()))
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `the name and the id of a lock are Unicode of at most ${MAX_LOCK_NAME_BYTES} bytes`,
      );
    const renewed = this.renew(turn, name, id);
    if (renewed.held) return this.#answer(petition, renewed);
    if (!this.#locks.has(name) && this.#locks.size >= MOST_LOCKS)
      throw new RumeurError('BUSY', `${MOST_LOCKS} locks are held, which is the limit`, {
        hint: 'wait until some are released',
      });
    const lock = getOrMake(this.#locks, name, (): Lock => ({ holders: new Map(), waiters: [] }));
    dismiss(lock, id);
    lock.waiters.push({ wish, petition, since: turn.now - waitedMs, until: turn.now + waitMs });
    lock.waiters.sort((a, b) => a.since - b.since);
    this.#settle(turn, name, lock);
  }

  renew({ now }: Turn, name: string, id: string): Verdict {
    const lock = this.#locks.get(name);
    const holder = lock && holderOf(lock, id);
    if (holder) lock.holders.set(holder, now + holder.ttlMs);
    return verdictOf(holder);
  }

  /** Also of one that is only waited for. */
  release(turn: Turn, name: string, id: string): Verdict {
    const lock = this.#locks.get(name);
    if (!lock) return {};
    const holder = holderOf(lock, id);
    if (holder) lock.holders.set(holder, -Infinity);
    dismiss(lock, id);
    this.#settle(turn, name, lock);
    return verdictOf(holder);
  }

  /** The first 10,000. */
  rows(): LockRow[] {
    const rows = [...this.#locks].flatMap(([name, { holders, waiters }]) => [
      ...[...holders.keys()].map(({ mode, by, token }) => ({ name, mode, by, token })),
      ...waiters.map(({ wish: { mode, by } }) => ({ name, mode, by })),
    ]);
    return rows.slice(0, MOST_LOCKS);
  }

  wake(turn: Turn): void {
    if (turn.now < this.dueAt) return;
    this.dueAt = Infinity;
    for (const [name, lock] of this.#locks) {
      if (!this.#leader.hasRoom) return void (this.dueAt = turn.now);
      this.#settle(turn, name, lock);
    }
  }

  /** Takes it from those whose time is over and gives it to those who are next, in one write. */
  #settle({ now }: Turn, name: string, lock: Lock): void {
    const { draft } = this.#leader;
    const { holders } = lock;
    const over = [...holders].filter(([, until]) => until <= now);
    for (const [holder] of over) holders.delete(holder);
    const answers = new Map<Petition, Holder | undefined>();
    const waiting: Waiter[] = [];
    for (const waiter of lock.waiters.filter(({ petition }) => petition.isOpen())) {
      const { id, mode, ttlMs, by } = waiter.wish;
      if (waiting.length === 0 && waiter.until > -Infinity && admits(lock, waiter.wish)) {
        const holder = { id, mode, ttlMs, by, token: draft.last + 1 };
        holders.set(holder, now + ttlMs);
        answers.set(waiter.petition, holder);
      } else if (waiter.until <= now) answers.set(waiter.petition, undefined);
      else waiting.push(waiter);
    }
    lock.waiters = waiting;
    if (over.length > 0 || [...answers.values()].some(Boolean))
      draft.record(LOCK_PREFIX + name, holders.size > 0 ? [...holders.keys()] : null);
    for (const [petition, holder] of answers) this.#answer(petition, verdictOf(holder));
    if (holders.size === 0) this.#locks.delete(name);
    this.dueAt = Math.min(this.dueAt, ...holders.values(), ...waiting.map(({ until }) => until));
  }

  #answer(petition: Petition, verdict: Verdict): void {
    this.#leader.whenCertain((turn) => petition.answer(turn, verdict));
  }
}

const holderOf = ({ holders }: Lock, id: string): Holder | undefined =>
  [...holders.keys()].find((holder) => holder.id === id);

const verdictOf = (holder: Holder | undefined): Verdict =>
  holder ? { held: { token: holder.token, ttlMs: holder.ttlMs } } : {};

/** Whoever waits under this id does so no longer, and does not get it. */
function dismiss({ waiters }: Lock, id: string): void {
  for (const waiter of waiters) if (waiter.wish.id === id) waiter.until = -Infinity;
}

function admits({ holders }: Lock, { mode }: LockWish): boolean {
  const [first] = holders.keys();
  return !first || (mode === 'shared' && first.mode === 'shared' && holders.size < MOST_SHARING);
}

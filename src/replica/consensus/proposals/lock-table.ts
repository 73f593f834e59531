import { FairShare } from '../../../model/base/fair-share.ts';
import { invalidArgument, RumeurError } from '../../../model/base/errors.ts';
import { getOrCreate } from '../../../model/base/collections.ts';
import { Buffer } from 'node:buffer';
import {
  type LockCommand,
  MAX_LOCK_NAME_BYTES,
  type CommandResult,
} from '../../../model/consensus/leader-command-types.ts';
import type { LockInfo } from '../../../model/consensus/lock-info.ts';
import type { Turn } from '../../core/turn.ts';
import { MAX_LOCKS, MAX_LOCK_HOLDERS, MAX_LOCK_WAITERS, roundDeadline } from '../limits.ts';
import type { GroupContext } from '../group-context.ts';
import type { Leader } from '../leader.ts';
import type { PendingProposal } from './proposal-queue.ts';
import { type LockHolder, parseLockHolders, LOCK_PREFIX } from '../system-keys.ts';
import { MAX_LOCK_ROWS } from '../../../protocol/limits.ts';

interface Waiter {
  readonly request: LockCommand;
  readonly proposal: PendingProposal;
  readonly since: number;
  readonly until: number;
}

interface Lock {
  /** Maps each holder to the time at which its lease expires. */
  readonly holders: Map<LockHolder, number>;
  /** Sorted by arrival time, oldest first. */
  waiters: Waiter[];
}

/**
 * The leader's table of the locks in a bucket. Lock holders are replicated, but lease expiry times are not.
 * The leader times leases on its own monotonic clock, so renewing a lease needs no write. A new leader
 * restarts all leases (rule "lease restart" in docs/internals/consensus.md).
 */
export class LockTable {
  /** The earliest time at which a lease or a wait may expire. */
  dueAt = 0;
  readonly #leader: Leader;
  readonly #log: GroupContext['log'];
  readonly #locks = new Map<string, Lock>();

  /** Loads the holders from the store, which must contain all committed writes. */
  constructor({ core, log }: GroupContext, leader: Leader, { now }: Turn) {
    this.#leader = leader;
    this.#log = log;
    for (const [entry] of core.view.cells(log.bucket.name, { prefix: LOCK_PREFIX })) {
      const holders = parseLockHolders(entry);
      if (!entry || !holders) continue;
      const leases = new Map(holders.map((holder) => [holder, now + holder.ttlMs]));
      this.#locks.set(entry.key.slice(LOCK_PREFIX.length), { holders: leases, waiters: [] });
    }
  }

  get size(): number {
    return this.#locks.size;
  }

  /**
   * Queues a lock request. Responds when the lock is granted or the wait times out.
   * @throws RumeurError `OVERLOADED`, `ARGUMENT_INVALID`
   */
  acquire(turn: Turn, request: LockCommand, proposal: PendingProposal): void {
    const { name, id, by, waitMs, waitedMs, requestId = '', caller = '' } = request;
    if (![name, id, by, requestId, caller].every(isValidLockText)) {
      throw invalidArgument(
        `the name and the id of a lock must be valid Unicode of at most ${MAX_LOCK_NAME_BYTES} bytes`,
      );
    }

    if (!this.#locks.has(name)) this.#checkCapacity(request);
    const lock = getOrCreate(this.#locks, name, (): Lock => ({ holders: new Map(), waiters: [] }));
    const holder = findHolder(lock, id);
    // The holder repeats its request, for example because the response was lost.
    if (holder?.mode === request.mode) {
      this.#respond(proposal, this.renew(turn, name, id));
      return;
    }
    if (holder) {
      throw invalidArgument(
        `a holder with this id already has the lock in ${holder.mode} mode`,
        'release it first',
      );
    }
    this.#removeWaiter(lock, id);
    if (lock.waiters.length >= MAX_LOCK_WAITERS) {
      throw new RumeurError('OVERLOADED', `this lock has reached its limit of ${MAX_LOCK_WAITERS} waiters`, {
        hint: 'try again later',
      });
    }
    lock.waiters.push({ request, proposal, since: turn.now - waitedMs, until: turn.now + waitMs });
    lock.waiters.sort((a, b) => a.since - b.since);
    this.#grantAndExpire(turn, name, lock);
  }

  /** The number of locks of the token that holds the most. */
  get largestShare(): number {
    const shares = new FairShare(MAX_LOCKS);
    for (const { holders } of this.#locks.values()) {
      const [firstHolder] = holders.keys();
      shares.charge(firstHolder?.caller, 1);
    }
    return shares.largestUsage;
  }

  /**
   * Enforces the total limit on locks, and the caller's fair share of that limit (see `FairShare`). Recounts
   * the caller's locks each time, because a running total would miss locks inherited from the previous
   * leader.
   * @throws RumeurError `OVERLOADED`
   */
  #checkCapacity({ caller }: LockCommand): void {
    const free = MAX_LOCKS - this.#locks.size;
    const hint = 'wait until some locks are released';
    if (free <= 0) {
      throw new RumeurError('OVERLOADED', `the limit of ${MAX_LOCKS} held locks is reached`, { hint });
    }
    if (caller === undefined) return;
    // While this much of the table is free, the caller cannot have reached its share.
    if (this.#locks.size < free) return;
    let held = 0;
    for (const { holders } of this.#locks.values()) {
      const [firstHolder] = holders.keys();
      if (firstHolder?.caller === caller) held++;
    }
    // A caller's fair share is as many locks as are still free.
    if (held >= free) {
      throw new RumeurError('OVERLOADED', `this token has reached its fair share of ${held} locks`, { hint });
    }
  }

  renew({ now }: Turn, name: string, id: string): CommandResult {
    const lock = this.#locks.get(name);
    const holder = lock && findHolder(lock, id);
    if (holder) lock.holders.set(holder, now + holder.ttlMs);
    return toLockResult(holder);
  }

  /** Releases the lock, or cancels the wait if this id is still queued. */
  release(turn: Turn, name: string, id: string): CommandResult {
    const lock = this.#locks.get(name);
    if (!lock) return {};
    const holder = findHolder(lock, id);
    // End the lease now, so that `#grantAndExpire` removes the holder.
    if (holder) lock.holders.set(holder, turn.now);
    this.#removeWaiter(lock, id);
    this.#grantAndExpire(turn, name, lock);
    return toLockResult(holder);
  }

  /** Cancels a waiting request. Does nothing if the request was already granted or replaced by a retry. */
  cancelWait(turn: Turn, name: string, requestId: string): void {
    const lock = this.#locks.get(name);
    const waiter = lock?.waiters.find(({ request }) => request.requestId === requestId);
    if (!lock || !waiter) return;
    this.#removeWaiter(lock, waiter.request.id);
    this.#grantAndExpire(turn, name, lock);
  }

  /** Revokes the lock from all its holders, and returns them. Waiters keep their order in the queue. */
  forceRelease(turn: Turn, name: string): LockInfo[] {
    const lock = this.#locks.get(name);
    if (!lock) return [];
    const holders = [...lock.holders.keys()];
    for (const holder of holders) lock.holders.set(holder, turn.now);
    this.#grantAndExpire(turn, name, lock);
    return holders.map(({ mode, by, token }) => ({ name, mode, by, fencingToken: token }));
  }

  /** Returns holders and waiters, up to `MAX_LOCK_ROWS`. */
  list(): LockInfo[] {
    const rows: LockInfo[] = [];
    for (const [name, { holders, waiters }] of this.#locks) {
      if (rows.length >= MAX_LOCK_ROWS) break;
      for (const { mode, by, token } of holders.keys()) rows.push({ name, mode, by, fencingToken: token });
      for (const { request } of waiters) rows.push({ name, mode: request.mode, by: request.by });
    }
    return rows.slice(0, MAX_LOCK_ROWS);
  }

  wake(turn: Turn): void {
    if (turn.now < this.dueAt) return;
    this.dueAt = Infinity;
    for (const [name, lock] of this.#locks) {
      if (!this.#leader.hasCapacity) {
        this.dueAt = turn.now;
        return;
      }
      this.#grantAndExpire(turn, name, lock);
    }
  }

  /** Removes the expired holders and grants the lock to the next waiters, in one write. */
  #grantAndExpire({ now }: Turn, name: string, lock: Lock): void {
    const { pending } = this.#leader;
    const { holders } = lock;
    const expired = [...holders].filter(([, until]) => until <= now);
    for (const [holder] of expired) holders.delete(holder);
    // The responses are deferred until the lock record is appended, so that they wait for its commit.
    const responses = new Map<PendingProposal, LockHolder | undefined>();
    const waiting: Waiter[] = [];
    let hasNewHolder = false;
    for (const waiter of lock.waiters) {
      if (!waiter.proposal.isPending()) continue;
      const { id, mode, ttlMs, by, caller } = waiter.request;
      // No request overtakes an earlier one, so shared holders cannot starve an exclusive waiter.
      if (waiting.length === 0 && canGrant(lock, waiter.request)) {
        const holder = {
          id,
          mode,
          ttlMs,
          by,
          token: this.#log.toFencingToken(pending.lastIndex + 1),
          ...(caller !== undefined && { caller }),
        };
        holders.set(holder, now + ttlMs);
        hasNewHolder = true;
        responses.set(waiter.proposal, holder);
      } else if (waiter.until <= now) {
        responses.set(waiter.proposal, undefined);
      } else {
        waiting.push(waiter);
      }
    }
    lock.waiters = waiting;
    if (expired.length > 0 || hasNewHolder) {
      const record = holders.size > 0 ? [...holders.keys()] : null;
      pending.appendRecord(LOCK_PREFIX + name, record);
    }
    for (const [proposal, holder] of responses) this.#respond(proposal, toLockResult(holder));
    if (holders.size === 0) this.#locks.delete(name);
    const waitDeadlines = waiting.map(({ until }) => until);
    const nextExpiry = Math.min(...holders.values(), ...waitDeadlines);
    this.dueAt = Math.min(this.dueAt, roundDeadline(nextExpiry));
  }

  /** Removes the waiter with this id, if any, and responds that the lock was not granted. */
  #removeWaiter({ waiters }: Lock, id: string): void {
    const waiter = waiters.find(({ request }) => request.id === id);
    if (!waiter) return;
    waiters.splice(waiters.indexOf(waiter), 1);
    this.#respond(waiter.proposal, {});
  }

  #respond(proposal: PendingProposal, result: CommandResult): void {
    this.#leader.whenConfirmed((turn) => proposal.respond(turn, result));
  }
}

const isValidLockText = (text: string): boolean =>
  Buffer.byteLength(text) <= MAX_LOCK_NAME_BYTES && text.isWellFormed();

const findHolder = ({ holders }: Lock, id: string): LockHolder | undefined =>
  [...holders.keys()].find((holder) => holder.id === id);

const toLockResult = (holder: LockHolder | undefined): CommandResult =>
  holder ? { held: { fencingToken: holder.token, ttlMs: holder.ttlMs } } : {};

function canGrant({ holders }: Lock, { mode }: LockCommand): boolean {
  const [first] = holders.keys();
  if (!first) return true;
  return mode === 'shared' && first.mode === 'shared' && holders.size < MAX_LOCK_HOLDERS;
}

export type LockUsage = Pick<LockTable, 'size' | 'largestShare'>;

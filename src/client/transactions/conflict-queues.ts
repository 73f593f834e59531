/**
 * Lets the transactions of one client that conflict on a key run one after another. Of n concurrent runs only
 * one can commit, so retrying all of them takes about n² / 2 runs. The queues only save work: the commit's
 * checks keep transactions serializable, whichever of them has the turn.
 */
import { whenAborted } from '../../plumbing/async/abort.ts';
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { createClosedError, type Lifetime } from '../lifetime.ts';

/** The transactions of one client that may wait for a turn, across all keys. */
const MAX_WAITING_TRANSACTIONS = 10_000;
/** A transaction loses its turn after this time. It may hang, or await a transaction that is behind it. */
const MAX_TURN_MS = 1_000;

interface KeyQueue {
  readonly id: string;
  /** The function that starts the turn of each waiter, oldest first. */
  readonly waiters: Set<() => void>;
  /** When a transaction of this client last committed the key. */
  committedAt: number;
}

interface ClientQueues {
  /** A key has a queue while a transaction has its turn. */
  readonly byKey: Map<string, KeyQueue>;
  waiting: number;
}

const QUEUES = new WeakMap<Lifetime, ClientQueues>();

/** The place of one transaction in the queues of its client. The caller must call `leave` at its end. */
export class QueuePlace {
  readonly #lifetime: Lifetime;
  readonly #signal: AbortSignal | undefined;
  readonly #queues: ClientQueues;
  /** The queues in which this transaction has the turn, by key. A waiting transaction holds no turn, so none can deadlock. */
  readonly #turns = new Map<string, KeyQueue>();
  #turnTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(lifetime: Lifetime, signal: AbortSignal | undefined) {
    this.#lifetime = lifetime;
    this.#signal = signal;
    this.#queues = QUEUES.get(lifetime.root) ?? { byKey: new Map(), waiting: 0 };
    QUEUES.set(lifetime.root, this.#queues);
  }

  hasQueue(id: string): boolean {
    return this.#queues.byKey.has(id);
  }

  hasTurn(id: string): boolean {
    return this.#turns.has(id);
  }

  /** Takes the turn of each of these keys that no transaction has. */
  takeFreeTurns(ids: readonly string[]): void {
    for (const id of ids) {
      if (this.hasQueue(id)) continue;
      const queue: KeyQueue = { id, waiters: new Set(), committedAt: 0 };
      this.#queues.byKey.set(id, queue);
      this.#startTurn(queue);
    }
  }

  /**
   * Leaves the current turns, and waits for the turn of the key `id`.
   * @param deadline in the time of `performance.now`
   * @param extendsDeadline whether the wait up to the queue's latest commit is added to the deadline
   * @returns the new deadline, or `undefined` if the deadline has passed
   * @throws `OVERLOADED`, `CLOSED`, or the reason of the signal
   */
  async waitForTurn(id: string, deadline: number, extendsDeadline: boolean): Promise<number | undefined> {
    this.leave();
    this.#signal?.throwIfAborted();
    this.#lifetime.check();
    const queue = this.#queues.byKey.get(id);
    if (!queue) {
      this.takeFreeTurns([id]);
      return deadline;
    }
    const joinedAt = performance.now();
    const getDeadline = (): number =>
      extendsDeadline ? deadline + Math.max(0, queue.committedAt - joinedAt) : deadline;
    await this.#wait(queue, getDeadline);
    return this.hasTurn(id) ? getDeadline() : undefined;
  }

  recordCommit(ids: readonly string[]): void {
    for (const id of ids) {
      const queue = this.#queues.byKey.get(id);
      if (queue) queue.committedAt = performance.now();
    }
  }

  /** Passes each turn of this transaction to the next one, except the turn of `keptId`. */
  leave(keptId?: string): void {
    for (const [id, queue] of this.#turns) {
      if (id === keptId) continue;
      this.#turns.delete(id);
      const [startNext] = queue.waiters;
      if (startNext) startNext();
      else this.#queues.byKey.delete(id);
    }
    if (this.#turns.size === 0) clearTimeout(this.#turnTimer);
  }

  #startTurn(queue: KeyQueue): void {
    if (this.#turns.size === 0) this.#turnTimer = setTimeout(() => this.leave(), MAX_TURN_MS);
    this.#turns.set(queue.id, queue);
  }

  /** Resolves at the start of the turn or at the deadline. */
  #wait(queue: KeyQueue, getDeadline: () => number): Promise<void> {
    if (this.#queues.waiting >= MAX_WAITING_TRANSACTIONS) throw createOverloadError();
    const signal = this.#signal;
    return new Promise((resolve, reject) => {
      const end = (error?: Error): void => {
        if (!queue.waiters.delete(start)) return;
        this.#queues.waiting--;
        clearTimeout(timer);
        removeCloseListener();
        removeAbortListener?.();
        if (error === undefined) resolve();
        else reject(error);
      };
      const start = (): void => {
        this.#startTurn(queue);
        end();
      };
      const getDelayMs = (): number => Math.min(getDeadline() - performance.now(), MAX_TIMER_MS);
      const checkDeadline = (): void => {
        const delayMs = getDelayMs();
        if (delayMs > 0) timer = setTimeout(checkDeadline, delayMs);
        else end();
      };
      let timer = setTimeout(checkDeadline, Math.max(0, getDelayMs()));
      const removeCloseListener = this.#lifetime.onClose(() => end(createClosedError()));
      const removeAbortListener = signal && whenAborted(signal, () => end(signal.reason as Error));
      queue.waiters.add(start);
      this.#queues.waiting++;
    });
  }
}

const createOverloadError = (): RumeurError =>
  new RumeurError(
    'OVERLOADED',
    `${MAX_WAITING_TRANSACTIONS} conflicting transactions are already waiting; this one wrote nothing`,
    { hint: 'start fewer transactions at once, or count with incr, which never conflicts' },
  );

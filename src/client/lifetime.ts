import { waitAtMost } from '../plumbing/async/abort.ts';
import type { BeforeClose } from '../contract/before-close.ts';
import { RumeurError } from '../model/base/errors.ts';
import type { SessionState } from '../model/base/sessions/session-state.ts';
import { ConditionVariable } from '../plumbing/async/condition-variable.ts';
import { CLOSE_GRACE_MS } from './client-limits.ts';
import { SleepDetector } from './locks/sleep-detector.ts';
import type { CallOrder } from '../contract/operations/call-order.ts';

/** `close` counts its wait in steps, so that a pause of this process counts as one step at most. */
const CLOSE_STEP_MS = 500;

export const createClosedError = (): RumeurError =>
  new RumeurError('CLOSED', 'the database has been closed', { hint: 'open or connect again' });

/** What a remote client or an explicit session has seen. */
export interface DatabaseSession {
  readonly state: SessionState;
  /** Present in a remote client. */
  readonly onWarning?: (warning: RumeurError) => void;
  reset(): void;
}

/**
 * Implements the part of `Database.close` that all handles share. Work that `close` aborts registers with
 * `onClose`, work that it starts with `beforeClose`, and work that it finishes with `track`.
 */
export class Lifetime {
  /** The outermost lifetime: that of the client or peer to which a session belongs. */
  readonly root: Lifetime;
  /** The session of the database. An embedded `Peer` has none. */
  readonly session: DatabaseSession | undefined;
  /** Receives the problems that fail no call. */
  readonly onWarning: (warning: RumeurError) => void;
  /** Orders the calls of the keys that a composed call, such as `take`, is using. The first one creates it. */
  composedOrder: CallOrder | undefined;
  readonly sleepDetector = new SleepDetector();
  /** Each listener, with the function that removes it from the parent. */
  readonly #listeners = new Map<() => void, (() => void) | undefined>();
  readonly #flushes = new Set<() => void>();
  readonly #parent: Lifetime | undefined;
  #isOpen = true;
  #pendingCalls = 0;
  readonly #idle = new ConditionVariable();

  /** @param parent closing it also closes this lifetime. It references only the listeners of its children. */
  constructor(parent?: Lifetime, session?: DatabaseSession, onWarning = session?.onWarning) {
    this.onWarning = onWarning ?? parent?.onWarning ?? console.warn;
    this.session = session;
    this.#parent = parent;
    this.root = parent?.root ?? this;
  }

  /** @throws `CLOSED` */
  check(): void {
    if (!this.#isOpen) throw createClosedError();
    this.#parent?.check();
  }

  /**
   * Registers `listener` to be called when the database closes. Returns a function that removes the listener.
   */
  onClose(listener: () => void): () => void {
    const removeFromParent = this.#parent?.onClose(listener);
    this.#listeners.set(listener, removeFromParent);
    return () => {
      this.#listeners.delete(listener);
      removeFromParent?.();
    };
  }

  /** Calls `flush` once, while the closing database still accepts calls. */
  readonly beforeClose: BeforeClose = (flush) => {
    const run = (): void => {
      remove();
      flush();
    };
    const removeFromParent = this.#parent?.beforeClose(run);
    const remove = (): void => {
      this.#flushes.delete(run);
      removeFromParent?.();
    };
    this.#flushes.add(run);
    return remove;
  };

  /** Makes `close` wait for a call. */
  track(call: Promise<unknown>): void {
    this.#pendingCalls++;
    call.then(this.#onSettled, this.#onSettled);
    this.#parent?.track(call);
  }

  readonly #onSettled = (): void => {
    this.#pendingCalls--;
    if (this.#pendingCalls === 0) this.#idle.notify();
  };

  /** Whether the database is closed, and its last call has settled. */
  get hasEnded(): boolean {
    return !this.#isOpen && this.#pendingCalls === 0;
  }

  /** Returns a promise that resolves when the pending calls have settled or stalled, if there are any. */
  close(): Promise<void> | undefined {
    for (const flush of this.#flushes) flush();
    this.#isOpen = false;
    for (const [listener, removeFromParent] of this.#listeners) {
      removeFromParent?.();
      listener();
    }
    return this.#pendingCalls > 0 ? this.#waitForCalls() : undefined;
  }

  async #waitForCalls(): Promise<void> {
    let stalledMs = 0;
    while (this.#pendingCalls > 0 && stalledMs < CLOSE_GRACE_MS) {
      const before = this.#pendingCalls;
      await waitAtMost(this.#idle.wait(), CLOSE_STEP_MS);
      stalledMs = this.#pendingCalls < before ? 0 : stalledMs + CLOSE_STEP_MS;
    }
  }
}

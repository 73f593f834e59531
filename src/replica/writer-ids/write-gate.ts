import type { ReplicaInput } from '../core/inputs-and-effects.ts';
import { findIncompleteBucket } from '../core/own-writer-id.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import { type Borrower, CATCH_UP_TIMEOUT_MS } from './borrower.ts';

type WritingInput = Extract<ReplicaInput, { kind: 'writes' | 'changeBucket' }>;

const WAKE: ReplicaInput = { kind: 'wake' };

/**
 * Delays local writes while this peer borrows a writer id and fetches the earlier writes of that id. The delay
 * only saves ids. After it, `LocalWriter` takes a new id if it must.
 */
export class WriteGate {
  readonly #core: ReplicaCore;
  readonly #borrower: Borrower;
  /** Oldest first. The caller of the replica limits its pending writes, and thus this queue. */
  readonly #delayed: { readonly input: WritingInput; readonly until: number }[] = [];

  constructor(core: ReplicaCore, borrower: Borrower) {
    this.#core = core;
    this.#borrower = borrower;
  }

  /** Returns the input to handle now. A delayed input later takes the place of a `wake`. */
  admit(input: ReplicaInput, now: number): ReplicaInput {
    if (this.#delayed.length === 0 && this.#borrower.neverDelaysWrites) return input;
    if (input.kind === 'wake') return this.#takeDue(now);
    if (input.kind !== 'writes' && input.kind !== 'changeBucket') return input;
    const needsWriterId = input.kind === 'changeBucket' || input.writes.some(({ ops }) => ops.length > 0);
    if (needsWriterId) this.#borrower.beforeWrite(now);
    const mustWait = needsWriterId && this.#mustWait(input, now);
    // Writes keep their order.
    if (!mustWait && this.#delayed.length === 0) return input;
    this.#delayed.push({ input, until: now + CATCH_UP_TIMEOUT_MS });
    return this.#takeDue(now);
  }

  #takeDue(now: number): ReplicaInput {
    if (this.nextWakeAt(now) > now) return WAKE;
    return this.#delayed.shift()?.input ?? WAKE;
  }

  #mustWait(input: WritingInput, now: number): boolean {
    if (this.#core.awaitsWriterId) return true;
    if (input.kind === 'changeBucket') return false;
    if (this.#borrower.isBehindLender(input.writes, now)) return true;
    const incomplete = findIncompleteBucket(this.#core, input.writes);
    if (!incomplete) return false;
    // Only a neighbour with the bucket can send the missing writes.
    return activeLinks(this.#core).some(({ shared }) => shared.has(incomplete.name));
  }

  get isBusy(): boolean {
    return this.#delayed.length > 0;
  }

  nextWakeAt(now: number): number {
    const oldest = this.#delayed[0];
    if (!oldest) return Infinity;
    return this.#mustWait(oldest.input, now) ? oldest.until : now;
  }
}

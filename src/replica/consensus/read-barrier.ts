import { RumeurError } from '../../model/base/errors.js';
import { highest } from '../../model/vector/intervals.js';
import { activeLinks } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import { MAX_PENDING_REQUESTS } from './limits.js';
import type { GroupContext } from './group-context.js';

/** What is missing for so long is asked for, milliseconds: until then it is probably on its way. */
const FETCH_DELAY_MS = 100;

/**
 * Delays local reads until the store is consistent (rule 12) and has reached the read index of the leader.
 */
export class ReadBarrier {
  dueAt = Infinity;
  readonly #context: GroupContext;
  #waiting: { readonly request: number; readonly upTo: number; readonly until: number }[] = [];
  /** What a leader had decided when it last answered a caller here. */
  #readIndex = 0;
  #fetchAt = Infinity;

  constructor(context: GroupContext) {
    this.#context = context;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  raiseReadIndex(upTo: number): void {
    this.#readIndex = Math.max(this.#readIndex, upTo);
  }

  /** Whether a read that begins now need not wait. */
  get isReady(): boolean {
    const { log } = this.#context;
    return log.commitIndex >= this.#readIndex && log.isConsistent;
  }

  wait(turn: Turn, request: number, withinMs: number): void {
    if (this.#waiting.length >= MAX_PENDING_REQUESTS)
      return turn.reply(request, this.#createCatchingUpError());
    this.#waiting.push({ request, upTo: this.#readIndex, until: turn.now + withinMs });
  }

  /** After each input. */
  advance(turn: Turn): void {
    const { core, log } = this.#context;
    if (this.#waiting.length > 0 && !turn.wrote) this.#releaseReads(turn);
    if (this.#waiting.length === 0 && log.commitIndex === highest(log.covered)) {
      this.dueAt = this.#fetchAt = Infinity;
      return;
    }
    // What was replaced since comes with no push, and anti-entropy takes its time.
    const isLate = turn.now >= this.#fetchAt;
    const link = isLate && !log.bucket.activeSync ? core.random.pick(activeLinks(core)) : undefined;
    if (link) turn.emit({ kind: 'behind', link });
    if (isLate || this.#fetchAt === Infinity) this.#fetchAt = turn.now + FETCH_DELAY_MS;
    this.dueAt = turn.wrote && this.#waiting.length > 0 ? turn.now : this.#fetchAt;
  }

  #releaseReads(turn: Turn): void {
    const { commitIndex, isConsistent } = this.#context.log;
    this.#waiting = this.#waiting.filter(({ request, upTo, until }) => {
      const isReady = isConsistent && commitIndex >= upTo;
      if (!isReady && turn.now < until) return true;
      turn.reply(request, isReady ? { kind: 'done' } : this.#createCatchingUpError());
      return false;
    });
  }

  #createCatchingUpError(): RumeurError {
    return new RumeurError(
      'CATCHING_UP',
      `this peer is fetching writes of '${this.#context.log.bucket.name}', and would show some without those before`,
      {
        hint: 'try again, or ask another peer',
      },
    );
  }
}

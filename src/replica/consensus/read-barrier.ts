import { RumeurError } from '../../model/base/errors.js';
import { highest } from '../../model/vector/intervals.js';
import { activeLinks } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import { MOST_OPEN } from './limits.js';
import type { Hall } from './group-context.js';

/** What is missing for so long is asked for, milliseconds: until then it is probably on its way. */
const PATIENCE_MS = 100;

/** Lets reads at this peer wait until it shows the bucket as it once was (rule 12), and no older than a leader has told it. */
export class Readers {
  dueAt = Infinity;
  readonly #hall: Hall;
  #waiting: { readonly request: number; readonly upTo: number; readonly until: number }[] = [];
  /** What a leader had decided when it last answered a caller here. */
  #expected = 0;
  #askAt = Infinity;

  constructor(hall: Hall) {
    this.#hall = hall;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  expect(upTo: number): void {
    this.#expected = Math.max(this.#expected, upTo);
  }

  /** Whether a read that begins now need not wait. */
  get isReady(): boolean {
    const { ledger } = this.#hall;
    return ledger.decided >= this.#expected && ledger.isWhole;
  }

  wait(turn: Turn, request: number, withinMs: number): void {
    if (this.#waiting.length >= MOST_OPEN) return turn.reply(request, this.#catchingUp());
    this.#waiting.push({ request, upTo: this.#expected, until: turn.now + withinMs });
  }

  /** After each input. */
  look(turn: Turn): void {
    const { core, ledger } = this.#hall;
    if (this.#waiting.length > 0 && !turn.wrote) this.#answer(turn);
    if (this.#waiting.length === 0 && ledger.decided === highest(ledger.covered)) {
      this.dueAt = this.#askAt = Infinity;
      return;
    }
    // What was replaced since comes with no push, and anti-entropy takes its time.
    const isLate = turn.now >= this.#askAt;
    const link = isLate && !ledger.bucket.occupancy ? core.random.pick(activeLinks(core)) : undefined;
    if (link) turn.tell({ kind: 'behind', link });
    if (isLate || this.#askAt === Infinity) this.#askAt = turn.now + PATIENCE_MS;
    this.dueAt = turn.wrote && this.#waiting.length > 0 ? turn.now : this.#askAt;
  }

  #answer(turn: Turn): void {
    const { decided, isWhole } = this.#hall.ledger;
    this.#waiting = this.#waiting.filter(({ request, upTo, until }) => {
      const isReady = isWhole && decided >= upTo;
      if (!isReady && turn.now < until) return true;
      turn.reply(request, isReady ? { kind: 'done' } : this.#catchingUp());
      return false;
    });
  }

  #catchingUp(): RumeurError {
    return new RumeurError(
      'CATCHING_UP',
      `this peer is fetching writes of '${this.#hall.ledger.bucket.name}', and would show some without those before`,
      {
        hint: 'try again, or ask another peer',
      },
    );
  }
}

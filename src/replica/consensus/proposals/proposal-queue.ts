import { RumeurError } from '../../../model/base/errors.js';
import type { Deed } from '../../../model/consensus/proposal.js';
import { hasPushRoom, type Link } from '../../../protocol/link.js';
import type { Forward, ForwardResult } from '../../../protocol/messages.js';
import type { Turn } from '../../core/turn.js';
import { MOST_OPEN, MOST_OPEN_BYTES, MOST_TAIL_BYTES, roughly, tooLarge, weightOfWrite } from '../limits.js';

import type { Hall } from '../group-context.js';
import type { Petition } from './pending-proposal.js';
import type { Readers } from '../read-barrier.js';

interface Open extends Petition {
  readonly until: number;
  /** The number of the request, where it was made at this peer: only those are forwarded. */
  readonly request: number | undefined;
  readonly from: Link | undefined;
}

/** Those who have asked something of the leader at this peer: they wait for one, are with it, or were forwarded to it. */
export class Desk {
  /** When somebody's time may be over. */
  dueAt = Infinity;
  readonly #hall: Hall;
  readonly #readers: Readers;
  readonly #notLeader: () => RumeurError;
  readonly #queued = new Set<Open>();
  readonly #begun = new Set<Open>();
  /** By request; all of them over one link. */
  readonly #forwarded = new Map<number, Open>();
  #way: Link | undefined;
  #bytes = 0;

  constructor(hall: Hall, readers: Readers, notLeader: () => RumeurError) {
    this.#hall = hall;
    this.#readers = readers;
    this.#notLeader = notLeader;
  }

  /** The number of open requests, and their bytes. */
  get usage(): { readonly count: number; readonly bytes: number } {
    return { count: this.#queued.size + this.#begun.size, bytes: this.#bytes };
  }

  get isEmpty(): boolean {
    return this.#queued.size + this.#begun.size === 0;
  }

  /** A caller at this peer. */
  ask(turn: Turn, request: number, deed: Deed, withinMs: number): void {
    this.#open(turn, { deed, request, withinMs }, (later, outcome) =>
      later.reply(request, outcome instanceof RumeurError ? outcome : { kind: 'ruled', verdict: outcome }),
    );
  }

  /** A caller at a neighbour. */
  forwarded(turn: Turn, from: Link, { bucket, request, deed, withinMs }: Forward): void {
    this.#open(turn, { deed, from, withinMs }, (later, outcome) => {
      const ruling = outcome instanceof RumeurError ? { error: outcome.toBody() } : outcome;
      later.send(from, { type: 'forwardResult', bucket, request, upTo: this.#hall.ledger.decided, ruling });
    });
  }

  #open(
    turn: Turn,
    asked: { deed: Deed; withinMs: number; request?: number; from?: Link },
    tell: Petition['answer'],
  ): void {
    const { deed, request, from, withinMs } = asked;
    const bytes = sizeOf(deed);
    if (bytes > MOST_TAIL_BYTES) return tell(turn, tooLarge('transaction', bytes, MOST_TAIL_BYTES));
    if (this.#queued.size + this.#begun.size >= roomFor(deed) || this.#bytes + bytes > MOST_OPEN_BYTES)
      return tell(turn, busy());
    if (from && deed.do === 'locks' && !hasPushRoom(from)) return tell(turn, busy());
    const open: Open = {
      deed,
      from,
      request,
      until: turn.now + withinMs,
      isOpen: () => this.#begun.has(open),
      answer: (later, outcome) => {
        if (!this.#begun.delete(open) && !this.#queued.delete(open)) return;
        if (request !== undefined) this.#forwarded.delete(request);
        this.#bytes -= bytes;
        tell(later, outcome);
      },
    };
    this.#bytes += bytes;
    this.#queued.add(open);
    this.dueAt = Math.min(this.dueAt, roughly(open.until));
  }

  /** For the leader here. */
  readonly next = (): Petition | undefined => {
    const [open] = this.#queued;
    if (open) this.#begin(open);
    return open;
  };

  #begin(open: Open): void {
    this.#queued.delete(open);
    this.#begun.add(open);
  }

  /** This peer does not lead: each is refused, or forwarded as soon as there is a way. @param way the link to the leader */
  passOn(turn: Turn, way: Link | undefined): void {
    const { ledger, options } = this.#hall;
    if (way !== this.#way) this.abandon(turn);
    this.#way = way;
    for (const open of this.#queued) {
      const { deed, request, until } = open;
      if (request === undefined || (deed.do === 'write' && !options.forward))
        open.answer(turn, this.#notLeader());
      else if (way) {
        this.#begin(open);
        this.#forwarded.set(request, open);
        const withinMs = Math.max(0, Math.ceil(until - turn.now));
        turn.send(way, { type: 'forward', bucket: ledger.bucket.name, request, withinMs, deed });
      }
    }
  }

  /** The leader has answered. Whoever goes on to read here is to find what it had decided by then. */
  ruled(turn: Turn, link: Link, { request, upTo, ruling: { error, ...verdict } }: ForwardResult): void {
    const open = link === this.#way ? this.#forwarded.get(request) : undefined;
    if (!open) return;
    this.#readers.expect(upTo);
    open.answer(turn, error ? new RumeurError(error.code, error.message, error) : verdict);
  }

  /** The leader has fallen, or the way to it: nobody will say what has become of what it had begun. */
  abandon(turn: Turn): void {
    this.#way = undefined;
    for (const open of this.#begun)
      open.answer(
        turn,
        mayHaveChanged(open) ? unknown('its leader has fallen, or the link to it') : this.#notLeader(),
      );
  }

  /** Nobody at the other side of this link hears an answer any more. */
  forget(turn: Turn, link: Link): void {
    for (const open of [...this.#queued, ...this.#begun]) if (open.from === link) open.answer(turn, {});
  }

  /** @param isLeader whether this peer is */
  wake(turn: Turn, isLeader: boolean): void {
    if (turn.now < this.dueAt) return;
    this.dueAt = Infinity;
    for (const open of [...this.#queued, ...this.#begun]) {
      if (open.until > turn.now) this.dueAt = Math.min(this.dueAt, roughly(open.until));
      else if (this.#queued.has(open)) open.answer(turn, isLeader ? busy() : this.#notLeader());
      else open.answer(turn, mayHaveChanged(open) ? unknown('no majority has answered in time') : late());
    }
  }
}

/** What it takes while it waits, or its answer does. */
function sizeOf(deed: Deed): number {
  if (deed.do !== 'write') return deed.do === 'locks' ? MOST_TAIL_BYTES : 0;
  let bytes = 0;
  for (const op of deed.ops) {
    const { value = null, ...terms } = op as { readonly value?: string | null };
    bytes += weightOfWrite({ key: '', value }) + JSON.stringify(terms).length;
  }
  return bytes;
}

/** Those who wait for locks leave room for writes, and both for those who hold one: it must not end for lack of room. */
const roomFor = (deed: Deed): number =>
  MOST_OPEN * (deed.do === 'lock' ? 1 / 2 : PRIORITY_REQUESTS.includes(deed.do) ? 2 : 1);

const PRIORITY_REQUESTS: readonly Deed['do'][] = ['renew', 'unlock', 'cancelWait', 'forceUnlock'];

const mayHaveChanged = ({ deed }: Open): boolean =>
  deed.do !== 'read' && deed.do !== 'locks' && deed.do !== 'renew';

const unknown = (why: string): RumeurError =>
  new RumeurError('OUTCOME_UNKNOWN', `nobody knows yet whether this was done: ${why}`, {
    hint: 'the next leader may still decide it: ask again with the same `idempotencyKey`, or with a condition',
  });

const busy = (): RumeurError =>
  new RumeurError('OVERLOADED', 'too much waits for a majority of the voters; nothing was done', {
    hint: 'wait for answers, and try again',
  });

const late = (): RumeurError =>
  new RumeurError('TIMEOUT', 'no majority of the voters has answered in time', {
    hint: 'try again; `rumeur <config> voters` shows which voters are missing',
  });

import type { BucketName, OriginId, PeerId } from '../../data/base/ids.js';
import { has, type Intervals, NO_INTERVALS, union } from '../../data/intervals.js';
import type { Ask, Holds } from '../../wire/messages.js';
import type { Core } from '../core.js';
import type { Handlers, Inputs, Part } from '../part.js';
import type { Input } from '../step.js';
import type { Turn } from '../turn.js';
import { electorate } from './electorate.js';
import type { Waves } from './waves.js';
import { Witness } from './witness.js';

type Request = Extract<Input, { kind: 'confirm' }>;

/** Who has come since, or was cut off, is asked after so long, milliseconds. */
const AGAIN_MS = 1_000;
/** What was asked holds until it is asked again, and a while beyond. */
const PATIENCE_MS = 2 * AGAIN_MS;

/** Somebody waits to hear who has a write on its disk. */
interface Open {
  readonly request: Request;
  readonly until: number;
  readonly holders: Set<PeerId>;
}

/** Writes of one origin in one bucket, from one on: who has which of them on its disk. */
interface Row {
  readonly bucket: BucketName;
  readonly origin: OriginId;
  from: number;
  readonly held: Map<PeerId, Intervals>;
  readonly open: Set<Open>;
}

const nameOf = (bucket: BucketName, origin: OriginId): string => `${bucket} ${origin}`;

/**
 * Finds out which peers have a write on their disk. Everybody is asked once a second, while somebody waits, to tell us which of our writes are
 * there, and tells it as they get there: so one question serves all who wait.
 */
export class Quorums implements Part {
  readonly name = 'quorums';
  readonly #core: Core;
  readonly #waves: Waves;
  readonly #witness: Witness;
  readonly #rows = new Map<string, Row>();
  /** When everybody is asked again, and when the first one stops waiting. */
  #askAt = Infinity;
  #endsAt = Infinity;
  readonly handlers: Handlers;
  readonly inputs: Inputs;

  constructor(core: Core, waves: Waves) {
    this.#core = core;
    this.#waves = waves;
    this.#witness = new Witness(core, (turn, holds) => this.#told(turn, holds));
    this.handlers = {
      ask: (turn, link, message) => {
        if (!waves.isNews(turn, link, message)) return;
        this.#witness.asked(turn, message);
        waves.spread(turn, message, link);
      },
      holds: (turn, _link, message) => this.#told(turn, message),
    };
    this.inputs = {
      confirm: (turn, request) => this.#open(turn, request),
      flushed: (turn, { mark }) => this.#witness.flushed(turn, mark),
    };
  }

  #open(turn: Turn, request: Request): void {
    const { bucket, dot, withinMs } = request;
    const name = nameOf(bucket, dot.origin);
    let row = this.#rows.get(name);
    if (!row || dot.seq < row.from) {
      row = { bucket, origin: dot.origin, from: dot.seq, held: new Map(), open: row?.open ?? new Set() };
      this.#rows.set(name, row);
      this.#askAt = turn.now;
    }
    const holders = [...row.held].flatMap(([peer, held]) => (has(held, dot.seq) ? [peer] : []));
    const open = { request, until: turn.now + withinMs, holders: new Set(holders) };
    row.open.add(open);
    this.#endsAt = Math.min(this.#endsAt, open.until);
    this.#closeReached(turn, row, [open]);
  }

  /** Somebody has writes on its disk: ours, or those of a peer for whom it came this way. */
  #told(turn: Turn, message: Holds): void {
    const { to, peer, buckets } = message;
    const { self, members } = this.#core;
    if (to !== self.session) return this.#waves.sendBack(turn, to, message);
    // Whoever is no member, or not yet, could be anybody.
    if (peer !== self.peer && members.get(peer) === undefined) return;
    for (const [bucket, vector] of buckets)
      for (const [origin, held] of vector.entries()) {
        const row = this.#rows.get(nameOf(bucket, origin));
        if (!row) continue;
        row.held.set(peer, union(row.held.get(peer) ?? NO_INTERVALS, held));
        const come = [...row.open].filter(({ request }) => has(held, request.dot.seq));
        for (const { holders } of come) holders.add(peer);
        this.#closeReached(turn, row, come);
      }
  }

  #closeReached(turn: Turn, row: Row, open: readonly Open[]): void {
    if (open.length === 0) return;
    const members = electorate(this.#core);
    const least = { majority: Math.floor(members / 2) + 1, all: Math.max(1, members) };
    for (const one of open) {
      const { wanted } = one.request;
      if (one.holders.size >= (typeof wanted === 'number' ? wanted : least[wanted]))
        this.#close(turn, row, one, members, true);
    }
  }

  #close(turn: Turn, row: Row, open: Open, members: number, isReached: boolean): void {
    row.open.delete(open);
    const holders = [...open.holders];
    turn.reply(open.request.request, { kind: 'confirmed', isReached, holders, members });
  }

  end(turn: Turn): void {
    this.#witness.end(turn);
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#endsAt) this.#endLate(turn);
    if (turn.now >= this.#askAt) this.#ask(turn);
  }

  #endLate(turn: Turn): void {
    this.#endsAt = Infinity;
    for (const row of this.#rows.values())
      for (const open of row.open)
        if (open.until <= turn.now) this.#close(turn, row, open, electorate(this.#core), false);
        else this.#endsAt = Math.min(this.#endsAt, open.until);
  }

  /** From the oldest write on that somebody waits for. Where nobody does any more, all is forgotten. */
  #ask(turn: Turn): void {
    for (const [name, row] of this.#rows) {
      if (row.open.size === 0) this.#rows.delete(name);
      row.from = Infinity;
      for (const { request } of row.open) row.from = Math.min(row.from, request.dot.seq);
    }
    this.#askAt = this.#rows.size === 0 ? Infinity : turn.now + AGAIN_MS;
    if (this.#rows.size === 0) return;
    const writes = [...this.#rows.values()].map(({ bucket, origin, from }) => ({ bucket, origin, from }));
    const ask: Ask = { type: 'ask', ...this.#waves.next(), writes, patienceMs: PATIENCE_MS };
    this.#witness.asked(turn, ask);
    this.#waves.spread(turn, ask);
  }

  nextWakeAt(): number {
    return Math.min(this.#askAt, this.#endsAt, this.#witness.nextAt);
  }
}

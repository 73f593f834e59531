import { getOrMake } from '../../model/base/get-or-make.js';
import type { BucketName, OriginId, PeerId } from '../../model/base/ids.js';
import { type Intervals, NO_INTERVALS, subtract, union } from '../../model/vector/intervals.js';
import { MAX_BUCKETS } from '../../protocol/limits.js';
import type { AckRequest, AckResponse } from '../../protocol/messages.js';
import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Part } from '../core/part.js';
import type { Input } from '../core/step.js';
import type { Turn } from '../core/turn.js';
import { electorate, isCounted } from './quorum-size.js';
import type { Waves } from './ephemeral-broadcast.js';
import { Witness } from './ack-responder.js';

type Request = Extract<Input, { kind: 'confirm' }>;

/** Who has come since, or was cut off, is asked after so long, milliseconds. */
const AGAIN_MS = 1_000;
/** What was asked holds until it is asked again, and a while beyond. */
const PATIENCE_MS = 2 * AGAIN_MS;
/** Writes that may wait for their quorum. A further write is reported at once as not having reached it. */
const MAX_WAITS = 50_000;

/** Somebody waits to hear who has a write on its disk. */
interface Open {
  readonly request: Request;
  readonly until: number;
  readonly holders: Set<PeerId>;
  /** One row for each origin of the requested dots. */
  readonly rows: Row[];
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

const getFirstSeq = ({ request }: Open, origin: OriginId): number => request.dots.get(origin)[0] ?? 1;

const hasAll = (peer: PeerId, { request, rows }: Open): boolean =>
  rows.every(
    ({ origin, held }) => subtract(request.dots.get(origin), held.get(peer) ?? NO_INTERVALS).length === 0,
  );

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
  /** Requests without dots. Any later response for their bucket counts. */
  readonly #probes = new Set<Open>();
  #waitCount = 0;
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
      ackRequest: (turn, link, message) => {
        if (!waves.isNews(turn, link, message)) return;
        this.#witness.asked(turn, message);
        waves.spread(turn, message, link);
      },
      ackResponse: (turn, _link, message) => this.#told(turn, message),
    };
    this.inputs = {
      confirm: (turn, request) => this.#open(turn, request),
      flushed: (turn, { mark }) => this.#witness.flushed(turn, mark),
    };
    core.tables.register('quorum_waits', MAX_WAITS, () => this.#waitCount);
  }

  #open(turn: Turn, request: Request): void {
    const { bucket, dots, withinMs } = request;
    const open: Open = { request, until: turn.now + withinMs, holders: new Set(), rows: [] };
    for (const [origin] of dots.entries()) this.#join(turn, open, bucket, origin);
    if (dots.size === 0) {
      this.#join(turn, open, bucket, this.#core.origin);
      this.#probes.add(open);
      this.#askAt = turn.now;
    } else {
      for (const peer of open.rows[0]?.held.keys() ?? []) if (hasAll(peer, open)) open.holders.add(peer);
    }
    this.#endsAt = Math.min(this.#endsAt, open.until);
    this.#waitCount++;
    this.#closeReached(turn, [open]);
    if (this.#waitCount > MAX_WAITS) this.#close(turn, open, electorate(this.#core), false);
  }

  #join(turn: Turn, open: Open, bucket: BucketName, origin: OriginId): void {
    const row = getOrMake(this.#rows, nameOf(bucket, origin), (): Row => ({
      bucket,
      origin,
      from: Infinity,
      held: new Map(),
      open: new Set(),
    }));
    const from = getFirstSeq(open, origin);
    if (from < row.from) {
      row.from = from;
      row.held.clear();
      this.#askAt = turn.now;
    }
    row.open.add(open);
    open.rows.push(row);
  }

  /** Somebody has writes on its disk: ours, or those of a peer for whom it came this way. */
  #told(turn: Turn, message: AckResponse): void {
    const { to, peer, buckets } = message;
    if (to !== this.#core.self.session) return this.#waves.sendBack(turn, to, message);
    // Whoever is no member, or not yet, could be anybody.
    if (!isCounted(this.#core, peer)) return;
    for (const [bucket, vector] of buckets) {
      const confirmed = [...this.#probes].filter(({ request }) => request.bucket === bucket);
      for (const [origin, held] of vector.entries()) {
        const row = this.#rows.get(nameOf(bucket, origin));
        if (!row) continue;
        row.held.set(peer, union(row.held.get(peer) ?? NO_INTERVALS, held));
        for (const open of row.open) if (!this.#probes.has(open) && hasAll(peer, open)) confirmed.push(open);
      }
      for (const { holders } of confirmed) holders.add(peer);
      this.#closeReached(turn, confirmed);
    }
  }

  #closeReached(turn: Turn, open: readonly Open[]): void {
    if (open.length === 0) return;
    const members = electorate(this.#core);
    const least = { majority: Math.floor(members / 2) + 1, all: Math.max(1, members) };
    for (const one of open) {
      const { wanted } = one.request;
      const needed = typeof wanted === 'number' ? wanted : least[wanted];
      if (one.holders.size >= needed && this.#listHolders(one).length >= needed)
        this.#close(turn, one, members, true);
    }
  }

  /** A peer that was evicted after it responded no longer counts, neither as a member nor as a holder. */
  #listHolders({ holders }: Open): PeerId[] {
    return [...holders].filter((peer) => isCounted(this.#core, peer));
  }

  #close(turn: Turn, open: Open, members: number, isReached: boolean): void {
    // One response can complete a request through several rows.
    if (open.rows.length === 0) return;
    for (const row of open.rows.splice(0)) row.open.delete(open);
    this.#probes.delete(open);
    this.#waitCount--;
    const holders = this.#listHolders(open);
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
        if (open.until <= turn.now) this.#close(turn, open, electorate(this.#core), false);
        else this.#endsAt = Math.min(this.#endsAt, open.until);
  }

  /** From the oldest write on that somebody waits for. Where nobody does any more, all is forgotten. */
  #ask(turn: Turn): void {
    for (const [name, row] of this.#rows) {
      if (row.open.size === 0) this.#rows.delete(name);
      row.from = Infinity;
      for (const open of row.open) row.from = Math.min(row.from, getFirstSeq(open, row.origin));
    }
    this.#askAt = this.#rows.size === 0 ? Infinity : turn.now + AGAIN_MS;
    if (this.#rows.size === 0) return;
    // One message has a limited number of rows. Moving them to the end gives the others the next turn.
    const writes = [...this.#rows].slice(0, MAX_BUCKETS).map(([name, row]) => {
      this.#rows.delete(name);
      this.#rows.set(name, row);
      return { bucket: row.bucket, origin: row.origin, from: row.from };
    });
    const ask: AckRequest = { type: 'ackRequest', ...this.#waves.next(), writes, patienceMs: PATIENCE_MS };
    this.#witness.asked(turn, ask);
    this.#waves.spread(turn, ask);
  }

  nextWakeAt(): number {
    return Math.min(this.#askAt, this.#endsAt, this.#witness.nextAt);
  }
}

import type { SessionId } from '../../model/base/ids.js';
import { atLeast, type Intervals, NO_INTERVALS, subtract, union } from '../../model/vector/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { AckRequest, AckResponse } from '../../protocol/messages.js';
import type { Core } from '../core/core.js';
import type { Turn } from '../core/turn.js';

/** What may be asked at a time, of all askers together: an asker counts as one more. */
const MOST_ASKED = 2 ** 16;
/** For so long at most, milliseconds: who still waits asks again. */
const LONGEST_MS = 10_000;
/** In a crowd all answers come to one peer over few links: together so many in a millisecond. */
const ANSWERS_PER_MS = 2;

/** Writes of one origin, from one on. */
interface Row {
  readonly about: AckRequest['writes'][number];
  /** All that was covered when it was last looked at; `undefined` until the first response. */
  seen: Intervals | undefined;
  told: Intervals;
}

interface Asker {
  readonly rows: readonly Row[];
  readonly until: number;
  restsUntil: number;
}

interface Finding {
  readonly to: SessionId;
  readonly row: Row;
  readonly kept: Intervals;
}

/** Tells whoever has asked which of their writes are on our disk, as they get there. */
export class Witness {
  readonly #core: Core;
  readonly #tell: (turn: Turn, holds: AckResponse) => void;
  readonly #askers = new Map<SessionId, Asker>();
  #asked = 0;
  /** What is told once it is on the disk. */
  #flushing:
    | { readonly mark: number; readonly vectorRollbacks: number; readonly found: readonly Finding[] }
    | undefined;
  /** When somebody who rests has news. */
  nextAt = Infinity;

  constructor(core: Core, tell: (turn: Turn, holds: AckResponse) => void) {
    this.#core = core;
    this.#tell = tell;
    core.tables.register('quorum_questions', MOST_ASKED, () => this.#asked);
  }

  /** Takes the place of what the same peer has asked before. Who keeps nothing on a disk never answers. */
  asked(
    { now }: Turn,
    { sender, writes, patienceMs }: Pick<AckRequest, 'sender' | 'writes' | 'patienceMs'>,
  ): void {
    if (!this.#core.options.durable) return;
    this.#forget(sender);
    const rows = writes
      .filter(({ bucket }) => this.#core.buckets.has(bucket))
      .map((about) => ({ about, seen: undefined, told: NO_INTERVALS }));
    if (this.#asked + 1 + rows.length > MOST_ASKED) return;
    this.#asked += 1 + rows.length;
    const until = now + Math.min(patienceMs, LONGEST_MS);
    this.#askers.set(sender, { rows, until, restsUntil: now });
  }

  #forget(sender: SessionId): void {
    const former = this.#askers.get(sender);
    if (former && this.#askers.delete(sender)) this.#asked -= 1 + former.rows.length;
  }

  /** What has come in this turn may be all that was missing. */
  end(turn: Turn): void {
    if (this.#askers.size === 0 || this.#flushing) return;
    this.nextAt = Infinity;
    const found: Finding[] = [];
    for (const [to, asker] of this.#askers) {
      if (asker.until <= turn.now) this.#forget(to);
      else if (asker.restsUntil <= turn.now) this.#look(turn, to, asker, found);
      else if (asker.rows.some((row) => this.#covered(row) !== row.seen))
        this.nextAt = Math.min(this.nextAt, asker.restsUntil);
    }
    if (found.length === 0) return;
    const { vectorRollbacks } = this.#core.counters;
    this.#flushing = { mark: turn.requestFlush(this.#core), vectorRollbacks, found };
  }

  #look({ now }: Turn, to: SessionId, asker: Asker, found: Finding[]): void {
    const before = found.length;
    for (const row of asker.rows) {
      const covered = this.#covered(row);
      if (covered === row.seen) continue;
      // The first response is sent even if it is empty: a write that changed nothing waits for it.
      const isFirst = row.seen === undefined;
      row.seen = covered;
      const kept = subtract(atLeast(covered, row.about.from), row.told);
      if (isFirst || kept.length > 0) found.push({ to, row, kept });
    }
    const isFar = this.#core.isCrowded && to !== this.#core.self.session;
    if (found.length > before && isFar)
      asker.restsUntil = now + this.#core.members.counted().length / ANSWERS_PER_MS;
  }

  /** The same list as long as nothing has changed. */
  #covered({ about: { bucket, origin } }: Row): Intervals {
    return this.#core.buckets.get(bucket)?.vector.get(origin) ?? NO_INTERVALS;
  }

  flushed(turn: Turn, mark: number): void {
    const flushed = this.#flushing;
    if (flushed?.mark !== mark) return;
    this.#flushing = undefined;
    // Where an origin was used twice, what is covered again by now need not be on the disk.
    const isSound = flushed.vectorRollbacks === this.#core.counters.vectorRollbacks;
    for (const { to, row, kept } of flushed.found) {
      if (!isSound) {
        row.seen = undefined;
        continue;
      }
      row.told = union(row.told, kept);
      const { bucket, origin } = row.about;
      const buckets = [[bucket, new VersionVector([[origin, kept]])]] as const;
      this.#tell(turn, { type: 'ackResponse', to, peer: this.#core.self.peer, buckets });
    }
  }
}

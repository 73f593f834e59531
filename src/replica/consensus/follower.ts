import { VersionVector } from '../../model/vector/version-vector.js';
import { checkBucket } from '../../protocol/frame/validate.js';
import type { Frame } from '../../protocol/frame/frame.js';
import type { Link } from '../../protocol/link.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import type { Append } from '../../protocol/messages.js';
import { learn } from '../sync/remote-vectors.js';
import { isReplicationPaused } from '../core/memory-pressure.js';
import type { Turn } from '../core/turn.js';
import { MOST_TAIL_BYTES, weightOf } from './limits.js';
import type { Hall } from './group-context.js';
import type { Reign } from './system-keys.js';

/**
 * A voter under the leader of one term. It mirrors the leader's tail, and accepts it as its own once it has all that comes before. One
 * that is behind goes on mirroring while it fetches the rest: so it catches up however fast the leader writes.
 */
export class Follower {
  readonly reign: Reign;
  heardAt = -Infinity;
  readonly #hall: Hall;
  #mirror: readonly Frame[] = [];
  /** As the leader has told them last. */
  #last = 0;
  #round = 0;
  /** Up to where the mirror has gone into the ledger. */
  #accepted = 0;
  /** What the last answer said of that, and when it was sent. */
  #kept = 0;
  #answeredAt = -Infinity;

  constructor(hall: Hall, reign: Reign) {
    this.#hall = hall;
    this.reign = reign;
  }

  /** @throws MalformedMessage */
  take(turn: Turn, link: Link, proposal: Append): void {
    const { ledger, options } = this.#hall;
    const { round, decided } = proposal;
    // Over an older link: on each new one the leader begins with its whole tail.
    if (round <= this.#round) return;
    const known = this.#mirror;
    this.#reflect(proposal);
    this.heardAt = turn.now;
    this.#decide(turn, link, known, decided);
    if (ledger.decided >= decided) this.#accept(turn);
    else this.#fetch(turn, link, decided);
    const last = this.#accepted;
    ledger.whenKept(turn, (later) => this.#answer(later, link, round, last));
    // A slow disk must not look like a cut to the leader (rule 17).
    if (turn.now - this.#answeredAt > options.electionTimeoutMs / 2)
      this.#answer(turn, link, round, this.#kept);
  }

  #answer(turn: Turn, link: Link, round: number, last: number): void {
    [this.#kept, this.#answeredAt] = [last, turn.now];
    turn.send(link, {
      type: 'appendAck',
      bucket: this.#hall.ledger.bucket.name,
      term: this.reign.term,
      round,
      last,
    });
  }

  #reflect({ bucket, base, frames, decided, round }: Append): void {
    checkBucket(frames, bucket);
    const isAnew = base === decided;
    if (!isAnew && (base !== this.#last || base < decided))
      throw new MalformedMessage('a proposal out of order');
    let last = base;
    for (const frame of frames) {
      const follows = frame.first <= last + 1 && frame.last > last && frame.seqs.length === 2;
      if (!follows || frame.origin !== this.#hall.ledger.origin)
        throw new MalformedMessage('a proposal with gaps');
      ({ last } = frame);
    }
    const mirror = isAnew ? frames : [...this.#mirror.filter((frame) => frame.last > decided), ...frames];
    if (weightOf(mirror) > 4 * MOST_TAIL_BYTES) throw new MalformedMessage('a tail without end');
    [this.#mirror, this.#last, this.#round] = [mirror, last, round];
  }

  /** What a leader says is decided counts only for what it has sent itself. */
  #decide(turn: Turn, link: Link, known: readonly Frame[], upTo: number): void {
    const { ledger, company, core } = this.#hall;
    const own = ledger.pledge.tailTerm === this.reign.term ? ledger.tail : [];
    const frames = [...new Set([...own, ...known])].filter(({ last }) => last <= upTo);
    if (frames.length === 0 || ledger.isBelowFloor || isReplicationPaused(core, ledger.bucket)) return;
    const voters = ledger.voters.flatMap((voter) => company.linkToVoter(voter) ?? []);
    for (const frame of frames) ledger.decide(turn, frame, voters, link);
  }

  #accept(turn: Turn): void {
    const { ledger } = this.#hall;
    const { term } = this.reign;
    if (this.#accepted === this.#last) return;
    this.#accepted = this.#last;
    if (ledger.pledge.tailTerm !== term) return ledger.promise(turn, { tailTerm: term }, this.#mirror);
    ledger.append(
      turn,
      this.#mirror.filter(({ last }) => last > ledger.last),
    );
  }

  /** By an ordinary delta. */
  #fetch(turn: Turn, link: Link, upTo: number): void {
    const { bucket, origin } = this.#hall.ledger;
    if (bucket.occupancy) return;
    learn(link, bucket.name, new VersionVector([[origin, [1, upTo]]]));
    turn.tell({ kind: 'mayFetch' });
  }
}

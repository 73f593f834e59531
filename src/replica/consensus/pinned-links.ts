import type { PeerId } from '../../model/base/ids.js';
import type { Voter } from '../../protocol/bootstrap-config.js';
import type { Turn } from '../core/turn.js';
import type { Hall } from './group-context.js';

/** For so long after a request its link is kept, milliseconds: longer than one waits for a lock before asking again. */
const KEPT_MS = 60_000;

/** Which links a bucket needs however large the cluster is: those between its voters, and those between its leader and who asks it. */
export class Bonds {
  readonly #hall: Hall;
  readonly #recent = new Map<PeerId, { readonly other: Voter; until: number }>();
  #told: readonly Voter[] = [];

  constructor(hall: Hall) {
    this.#hall = hall;
  }

  /** We have business with this peer now. */
  use({ now }: Turn, peer: PeerId): void {
    const { ledger, company } = this.#hall;
    const other =
      this.#recent.get(peer)?.other ??
      ledger.voters.find((voter) => voter.peer === peer) ??
      company.asVoter(peer);
    if (other) this.#recent.set(peer, { other, until: now + KEPT_MS });
  }

  /** Tells those who look after links, if anything has changed. */
  tell(turn: Turn): void {
    const { ledger, company } = this.#hall;
    const { lists, bucket } = ledger;
    const peers: Voter[] = [];
    if (lists.some((list) => list.some(company.isSelf))) for (const list of lists) peers.push(...list);
    for (const [peer, { other, until }] of this.#recent)
      if (until > turn.now) peers.push(other);
      else this.#recent.delete(peer);
    if (peers.length === this.#told.length && peers.every((voter, i) => voter === this.#told[i])) return;
    this.#told = peers;
    turn.tell({ kind: 'needed', bucket, peers });
  }
}

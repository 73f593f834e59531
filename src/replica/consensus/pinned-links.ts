import type { PeerId } from '../../model/base/ids.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Turn } from '../core/turn-context.js';
import type { GroupContext } from './group-context.js';

/** For so long after a request its link is kept, milliseconds: longer than one waits for a lock before asking again. */
const PIN_MS = 60_000;

/**
 * Keeps the links that a consensus bucket needs in a partial view: between its voters, and between the leader
 * and the peers that recently forwarded requests to it.
 */
export class PinnedLinks {
  readonly #context: GroupContext;
  readonly #recent = new Map<PeerId, { readonly other: Voter; until: number }>();
  #published: readonly Voter[] = [];

  constructor(context: GroupContext) {
    this.#context = context;
  }

  /** Keeps the link to this peer for `PIN_MS`. */
  pin({ now }: Turn, peer: PeerId): void {
    const { log, peers } = this.#context;
    const other =
      this.#recent.get(peer)?.other ?? log.voters.find((voter) => voter.peer === peer) ?? peers.toVoter(peer);
    if (other) this.#recent.set(peer, { other, until: now + PIN_MS });
  }

  /** Emits the pinned peers to the overlay, if they have changed. */
  publish(turn: Turn): void {
    const { log, peers: company } = this.#context;
    const { voterSets, bucket } = log;
    const peers: Voter[] = [];
    if (voterSets.some((list) => list.some(company.isSelf)))
      for (const list of voterSets) peers.push(...list);
    for (const [peer, { other, until }] of this.#recent)
      if (until > turn.now) peers.push(other);
      else this.#recent.delete(peer);
    if (peers.length === this.#published.length && peers.every((voter, i) => voter === this.#published[i]))
      return;
    this.#published = peers;
    turn.emit({ kind: 'linksPinned', bucket, peers });
  }
}

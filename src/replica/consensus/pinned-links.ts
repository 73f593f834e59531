import type { PeerId } from '../../model/base/ids.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Turn } from '../core/turn.js';
import type { GroupContext, VoterCandidate } from './group-context.js';

/** How long a link stays pinned after a request. Longer than the retry interval of a waiting lock request. */
const PIN_MS = 60_000;

/**
 * Pins the links that a leader bucket needs, so that they stay open when a large cluster is not fully meshed.
 * These are the links between voters, and the links from the leader to peers that recently forwarded
 * requests.
 */
export class PinnedLinks {
  readonly #context: GroupContext;
  readonly #recent = new Map<PeerId, { readonly other: Voter; until: number }>();
  #published: readonly VoterCandidate[] = [];

  constructor(context: GroupContext) {
    this.#context = context;
  }

  /** Keeps the link to `peer` open for `PIN_MS`. */
  pin({ now }: Turn, peer: PeerId): void {
    const { log, peers } = this.#context;
    const other =
      this.#recent.get(peer)?.other ?? log.voters.find((voter) => voter.peer === peer) ?? peers.toVoter(peer);
    if (other) this.#recent.set(peer, { other, until: now + PIN_MS });
  }

  /** Sends the list of pinned peers to the overlay component, if the list has changed. */
  publish(turn: Turn): void {
    const { log, peers } = this.#context;
    const { voterSets, bucket } = log;
    const pinned: VoterCandidate[] = log.hardState.bootstrapConfig ? [] : [...peers.selected];
    if (voterSets.some((list) => list.some(peers.isSelf))) {
      for (const list of voterSets) pinned.push(...list);
    }
    for (const [peer, { other, until }] of this.#recent) {
      if (until > turn.now) pinned.push(other);
      else this.#recent.delete(peer);
    }
    if (
      pinned.length === this.#published.length &&
      pinned.every((voter, i) => voter === this.#published[i])
    ) {
      return;
    }
    this.#published = pinned;
    turn.emit({ kind: 'linksPinned', bucket, peers: pinned });
  }
}

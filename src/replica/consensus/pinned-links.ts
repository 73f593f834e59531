import type { PeerId } from '../../model/base/ids.ts';
import { isSuccessor } from '../../protocol/member-records.ts';
import type { Turn } from '../core/turn.ts';
import type { GroupContext, VoterCandidate } from './group-context.ts';

/** How long a link stays pinned after a request. Longer than the retry interval of a waiting lock request. */
const PIN_MS = 60_000;

/**
 * Pins the links that a leader bucket needs, so that they stay open when a large cluster is not fully meshed.
 * These are the links between voters, and the links from the leader to peers that recently forwarded
 * requests.
 */
export class PinnedLinks {
  /** The time at which the next pin expires, as of the last `publish`. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  readonly #recent = new Map<PeerId, { readonly target: VoterCandidate; until: number }>();
  #published: readonly VoterCandidate[] = [];

  constructor(context: GroupContext) {
    this.#context = context;
  }

  /** Keeps the link to `peer` open for `PIN_MS`. */
  pin({ now }: Turn, peer: PeerId): void {
    const { core, log, peers } = this.#context;
    const known = this.#recent.get(peer)?.target ?? log.findVoter(peer);
    const target = known ?? peers.toVoter(peer) ?? core.members.get(peer);
    if (target) this.#recent.set(peer, { target, until: now + PIN_MS });
  }

  /** Pins the members that have taken the place of a voter. The leader can replace a voter only by a neighbour. */
  pinSuccessors(turn: Turn): void {
    const { core, log, peers } = this.#context;
    if (!core.isPartialView) return;
    for (const voter of log.voters) {
      if (peers.isConnected(voter)) continue;
      const former = core.members.get(voter.peer) ?? voter;
      const successor = core.members.listActive().find((member) => isSuccessor(former, member));
      if (successor) this.pin(turn, successor.peer);
    }
  }

  /** Sends the list of pinned peers to the overlay component, if the list has changed. */
  publish(turn: Turn): void {
    const { core, log, peers } = this.#context;
    const { voterSets, bucket } = log;
    const pinned: VoterCandidate[] = log.hardState.bootstrapConfig ? [] : [...peers.selected];
    // A copy of a voter has another voter id, but needs the same links.
    const isVoter = voterSets.some((voters) => voters.some(({ peer }) => peer === core.self.peer));
    if (isVoter) {
      for (const list of voterSets) pinned.push(...list);
    }
    this.dueAt = Infinity;
    for (const [peer, { target, until }] of this.#recent) {
      if (until <= turn.now) {
        this.#recent.delete(peer);
        continue;
      }
      pinned.push(target);
      this.dueAt = Math.min(this.dueAt, until);
    }
    const targets = pinned.map((target) => {
      // A voter record keeps its URL when the peer restarts at another address.
      const member = core.members.get(target.peer);
      return member?.url && member.url !== target.url ? member : target;
    });
    const isUnchanged =
      targets.length === this.#published.length &&
      targets.every((target, i) => target === this.#published[i]);
    if (isUnchanged) return;
    this.#published = targets;
    turn.emit({ kind: 'linksPinned', bucket, peers: targets });
  }
}

/**
 * Keeps two peers from deciding for one stored bucket at the same time, even if they rank its holders differently.
 * It follows Maekawa's mutual exclusion (1985). See "Conditions" in docs/internals/gossip.md.
 *
 * Each holder has one vote. A peer decides only while it has the votes of all holders that it reaches, including
 * its own. It keeps them until they are recalled, so a steady decider sends no messages. Two peers that reach a
 * common holder therefore exclude each other, and the sides of a partition do not.
 *
 * The caller carries the messages, and a peer treats its own vote like any other:
 * 1. A claimant calls `startClaiming`, and sends each claim of `claimMissing` to its voter.
 * 2. The voter calls `startVote`. If another peer has the vote, the voter recalls it, and that peer calls `release`.
 * 3. The voter calls `endVote` and responds, and the claimant calls `endClaim`.
 */
import type { LinkId, PeerId } from '../base/ids.ts';

/** A claim that is unanswered for this long counts as granted, so that one stuck voter cannot stop the others. */
export const MAX_CLAIM_WAIT_MS = 3_000;

export interface Voter {
  readonly peer: PeerId;
  /** Absent for this peer. A vote ends with its link, because the voter may have restarted. */
  readonly link: LinkId | undefined;
}

/** The link to a neighbour that has a vote. */
export interface VotingLink extends Voter {
  readonly link: LinkId;
  readonly isServing: boolean;
  /** Whether the neighbour responds, and the link is not congested. */
  readonly isPrompt: boolean;
}

/** Of two peers that claim at once, the one with the older ticket wins. So neither starves. */
export interface Ticket {
  readonly peer: PeerId;
  /** When the peer began to claim, in milliseconds since 1970. */
  readonly at: number;
}

export interface Claim extends Voter {
  readonly sentAt: number;
  isGranted: boolean;
}

/** `busy`: the claimant must ask again. Otherwise the voter first recalls its vote from `holder`, if there is one. */
type VoteStart = 'busy' | { readonly holder: PeerId | undefined };

export const isOlder = (a: Ticket, b: Ticket): boolean => a.at < b.at || (a.at === b.at && a.peer < b.peer);

export class Votes {
  /** The claims of this peer that are granted or unanswered. */
  readonly #claims = new Map<PeerId, Claim>();
  #ticket: Ticket | undefined;
  /** The peer that has the vote of this peer. */
  #holder: PeerId | undefined;
  #isVoting = false;

  get holder(): PeerId | undefined {
    return this.#holder;
  }

  startClaiming(ticket: Ticket): void {
    this.#ticket = ticket;
  }

  stopClaiming(): void {
    this.#ticket = undefined;
  }

  /**
   * Forgets the votes of all other peers. Call it before `hasAll`: a voter that was out of reach may have given its
   * vote to another peer, and could not recall it.
   */
  keepOnly(voters: readonly Voter[]): void {
    const links = new Map(voters.map(({ peer, link }) => [peer, link]));
    for (const { peer, link } of this.#claims.values()) {
      if (!links.has(peer) || links.get(peer) !== link) this.#claims.delete(peer);
    }
  }

  /** Whether this peer may decide now. */
  hasAll(voters: readonly Voter[], now: number): boolean {
    return voters.every(({ peer }) => {
      const claim = this.#claims.get(peer);
      return claim !== undefined && (claim.isGranted || now - claim.sentAt >= MAX_CLAIM_WAIT_MS);
    });
  }

  /** Returns the claims to send. */
  claimMissing(voters: readonly Voter[], now: number): Claim[] {
    const missing = voters.filter(({ peer }) => !this.#claims.has(peer));
    const claims = missing.map(({ peer, link }) => ({ peer, link, sentAt: now, isGranted: false }));
    for (const claim of claims) this.#claims.set(claim.peer, claim);
    return claims;
  }

  /** Pass `true` only once this peer has the writes of the voter. */
  endClaim(claim: Claim, isGranted: boolean): void {
    // A recall has overtaken the response.
    if (this.#claims.get(claim.peer) !== claim) return;
    if (isGranted) claim.isGranted = true;
    else this.#claims.delete(claim.peer);
  }

  /**
   * Handles a recall, and returns whether this peer has given up the vote. If so, respond once its running
   * decisions have ended.
   */
  release(voter: PeerId, claimant: Ticket): boolean {
    if (this.#ticket && isOlder(this.#ticket, claimant)) return false;
    this.#claims.delete(voter);
    return true;
  }

  startVote(claimant: PeerId): VoteStart {
    // The holder may have released the vote already, so even its own claim must wait for the recall.
    if (this.#isVoting) return 'busy';
    this.#isVoting = true;
    return { holder: this.#holder === claimant ? undefined : this.#holder };
  }

  /** @param isGranted `false` if the holder has kept the vote */
  endVote(claimant: PeerId, isGranted: boolean): void {
    this.#isVoting = false;
    if (isGranted) this.#holder = claimant;
  }
}

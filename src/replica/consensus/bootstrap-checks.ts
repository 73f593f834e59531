/*
 * These checks prevent a second Raft group for one bucket. A peer that does not answer may have bootstrapped
 * the bucket already, so silence never shows that a bucket is new (rule "meet before bootstrap" in
 * docs/internals/consensus.md). Each check returns the reason why the bootstrap must wait, which the status
 * shows, or `undefined` if there is none.
 */
import type { PeerId } from '../../model/base/ids.ts';
import type { KnownAddress } from '../../protocol/address-book.ts';
import { isEvicted, isSuccessor } from '../../protocol/member-records.ts';
import type { BootstrapReply } from '../../protocol/messages.ts';
import { activeLinks, findLink, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { GroupContext, VoterCandidate } from './group-context.ts';
import { listSeeds, mayBeUnusedIpv6, resolvePeerId } from '../core/peer-addresses.ts';
import { describeAbsentVoter } from '../../model/base/absent-peer-hints.ts';
import { quoteArgument } from '../../model/base/quote-argument.ts';

export const STILL_CONNECTING = 'this peer is still connecting to other peers';

/** Waits until every seed has answered, and every neighbour has reported what it knows of the bucket. */
export function checkSeedsMet(context: GroupContext, { now }: Turn): string | undefined {
  const { core, log, peers } = context;
  if (core.addresses.awaitsDns) return 'DNS has not returned any address yet';
  for (const address of core.addresses.active()) {
    if (!isAwaited(core, address)) continue;
    if (address.failures === 0) return STILL_CONNECTING;
    const { url } = address.record;
    return `the seed ${url} is unreachable, and may have the bucket already: start it or, if it is gone for good, run \`rumeur <config> removePeer ${quoteArgument(url)}\``;
  }
  for (const link of activeLinks(core)) {
    const hasBucket = link.shared.has(log.bucket.name);
    if (hasBucket && !peers.getHello(link)) return STILL_CONNECTING;
    // A neighbour without the bucket reports the holders in its member records.
    if (!hasBucket && !context.areMembersKnown(now)) return STILL_CONNECTING;
  }
  return undefined;
}

/** Lists the peers that have answered at the address of a seed. */
export const listSeedPeers = (core: ReplicaCore): PeerId[] =>
  listSeeds(core).flatMap(({ record }) => resolvePeerId(core, record.url) ?? []);

/**
 * Runs when another peer asks whether it may bootstrap. That peer must wait until this peer has reached its own
 * seeds, because one of them may have the bucket already.
 */
export function checkSeedsKnown(core: ReplicaCore): string | undefined {
  const { name } = core.options;
  if (core.addresses.awaitsDns) return `DNS has not returned any address to ${name} yet`;
  for (const seed of listSeeds(core)) {
    const { url } = seed.record;
    const peer = resolvePeerId(core, url);
    // The record of a member shows whether it is a holder.
    if (peer && core.members.get(peer)) continue;
    if (isAwaited(core, seed)) {
      return `${name} has not reached its seed ${url}: start that seed, or remove it there with \`rumeur <its config> removePeer ${quoteArgument(url)}\``;
    }
  }
  return undefined;
}

/** Whether the bootstrap must wait for an answer from this address. */
function isAwaited(core: ReplicaCore, { record, dialing, failures, hasAnswered }: KnownAddress): boolean {
  const peer = resolvePeerId(core, record.url);
  if (peer && isReachable(core, peer)) return false;
  if (peer && hasLeft(core, peer)) return false;
  // In a partial view, a seed may answer and then refuse or close the link.
  if (core.isPartialView && hasAnswered) return false;
  // An address that is not a seed may be stale forever, so it gets only one attempt.
  if (record.source === 'gossip' || record.temporary) return dialing && failures === 0;
  if (mayBeUnusedIpv6(core, record)) return failures === 0;
  return true;
}

/** Waits for every member that announces a copy of the bucket. */
export function checkHoldersMet(context: GroupContext): string | undefined {
  const { core } = context;
  for (const { peer, name } of listUnmetHolders(context)) {
    if (findLink(core, peer)) return STILL_CONNECTING;
    if (!isReachable(core, peer)) return describeUnreachableHolder(name, peer);
    if (announcesMissingWrites(context, peer)) return describeDistantHolder(name);
  }
  return undefined;
}

/** Waits for the holders that a poll has not reached. They may have failed too recently to count as down. */
export function checkHoldersAnswered(
  context: GroupContext,
  replies: ReadonlyMap<PeerId, BootstrapReply>,
): string | undefined {
  const holders = [...replies.values()].flatMap((reply) => reply.holders);
  for (const peer of holders) {
    if (replies.has(peer)) continue;
    // The holder has connected since the poll began, and may be a candidate too.
    if (findLink(context.core, peer)) return STILL_CONNECTING;
    const record = context.core.members.get(peer);
    if (!record) return describeUnreachableHolder(peer, peer);
    if (isAbsent(context, record)) return describeUnreachableHolder(record.name, peer);
  }
  return undefined;
}

const describeUnreachableHolder = (name: string, peer: PeerId): string =>
  `${name} has a copy of the bucket, but is unreachable: ${describeAbsentVoter(peer)}`;

export const describeDistantHolder = (name: string): string =>
  `${name} has the bucket already, but is not a neighbour: link this peer to a holder with \`rumeur <config> addPeer <address>\``;

/**
 * Whether a peer announces writes that this peer lacks, which shows that the bucket has had a leader. Writes
 * from a backup do not count, because both peers have them.
 */
function announcesMissingWrites({ core, log }: GroupContext, peer: PeerId): boolean {
  const vectors = new Map(core.members.get(peer)?.vectors);
  const announced = vectors.get(log.bucket.name);
  return announced !== undefined && !announced.within(log.bucket.vector);
}

/** Waits for the seeds of the neighbours, through which this peer may belong to an existing cluster. */
export function checkNeighboursReady({ peers, options }: GroupContext): string | undefined {
  // If the config lists the voters, the seeds of a non-voter must not block them.
  if (options.voterCount === undefined) return undefined;
  for (const { peer, name } of peers.listPermanent()) {
    const hello = peers.getHello(peers.findLink(peer));
    if (hello?.awaitsSeed) return `${name} has not reached all of its seeds`;
  }
  return undefined;
}

/** Lists the members that announce a copy of the bucket, and have not sent a `voterHello` to this peer. */
export function listUnmetHolders(context: GroupContext): VoterCandidate[] {
  const { core, log } = context;
  const { name } = log.bucket;
  // A neighbour refuses the bucket if its own bucket of that name has another policy.
  const holders = core.placement
    .listCopies(name)
    .filter(({ peer }) => !findLink(core, peer)?.refused.has(name));
  return holders.filter((holder) => isAbsent(context, holder));
}

/** Whether a peer is not connected, but may still return with its store. */
export function isAbsent({ core, peers }: GroupContext, candidate: VoterCandidate): boolean {
  if (peers.toVoter(candidate.peer) || hasLeft(core, candidate.peer)) return false;
  // A peer that another peer has replaced does not return.
  const isReplaced = peers.listPermanent().some((linked) => isSuccessor(candidate, linked));
  return !isReplaced;
}

function hasLeft({ members }: ReplicaCore, peer: PeerId): boolean {
  const record = members.get(peer);
  return record !== undefined && isEvicted(record);
}

function isReachable(core: ReplicaCore, peer: PeerId): boolean {
  if (peer === core.self.peer || findLink(core, peer)) return true;
  const isFullMesh = core.options.discovery && !core.isPartialView;
  if (isFullMesh) return false;
  // Outside a full mesh, most members never become neighbours, so the failure detector decides.
  return core.members.get(peer) !== undefined && !core.members.isDown(peer);
}

import type { Voter } from '../../protocol/bootstrap-config.ts';
import { MAX_VOTERS } from '../../protocol/limits.ts';
import { findLink, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { isAbsent, listUnmetHolders, STILL_CONNECTING } from './bootstrap-checks.ts';
import type { GroupContext, VoterCandidate } from './group-context.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { resolvePeerId } from '../core/peer-addresses.ts';
import { describeAbsentVoter } from '../../model/base/absent-peer-hints.ts';
import { CONFIG_ID, parseStoredName } from '../../model/placement/stored-names.ts';

const toSortKey = ({ name, peer }: VoterCandidate): string => `${name} ${peer}`;

/** Sorts voters by name. All peers compute the same order, because the peer id breaks ties. */
export const sortVoters = <T extends VoterCandidate>(voters: readonly T[]): T[] =>
  voters.toSorted((a, b) => (toSortKey(a) < toSortKey(b) ? -1 : 1));

export const resolveVoterUrl = (core: ReplicaCore, url: string): PeerId | undefined =>
  core.addresses.get(url)?.self ? core.self.peer : resolvePeerId(core, url);

/** Returns the known peers at the voters' addresses in the config, if this peer is one of the voters. */
export function selectListedVoters({ core, options }: GroupContext): VoterCandidate[] {
  // These are seeds, and too many to become the voters.
  if (options.initialVoters.length > MAX_VOTERS) return [];
  const listed = options.initialVoters.flatMap((url) => {
    const peer = resolveVoterUrl(core, url);
    return peer ? [{ peer, name: url, url }] : [];
  });
  const isVoter = !options.hasExplicitVoters || listed.some(({ peer }) => peer === core.self.peer);
  return isVoter ? listed : [];
}

/** Returns the number of initial voters that the backup gives, unless the local config names the voters. */
export function countRestoredVoters({ core, log, options }: GroupContext): number | undefined {
  const definition = core.placement.catalog.findOwner(log.bucket.name);
  const namesVoters = options.voterCount === undefined && options.initialHolder === undefined;
  if (namesVoters && definition?.voters === undefined) return undefined;
  return definition?.initialVoters;
}

/**
 * Returns the number of initial voters of a bucket that only the configs of other peers declare. Those peers
 * select among all holders, and wait until each selected one proposes the same voters.
 */
export function countDeclaredVoters({ core, log, options, peers }: GroupContext): number | undefined {
  const { name, copy } = log.bucket;
  if (parseStoredName(name).id !== CONFIG_ID || copy === 'joining') return undefined;
  if (options.voterCount !== undefined) return options.voterCount;
  const hellos = peers.listPermanent().map(({ peer }) => peers.getHello(peers.findLink(peer)));
  return hellos.find((hello) => hello?.proposedVoters.includes(core.self.peer))?.proposedVoters.length;
}

/** Explains why a neighbour cannot be a voter yet. Returns `undefined` if the peer is not a neighbour. */
export function describeLinkedVoter({ core, log }: GroupContext, peer: PeerId): string | undefined {
  const link = findLink(core, peer);
  if (!link?.hello) return undefined;
  if (link.shared.has(log.bucket.name)) return STILL_CONNECTING;
  const subject = `the voter ${link.hello.name} is linked`;
  const refusal = link.refused.get(log.bucket.name);
  if (refusal !== undefined) return `${subject}, but cannot replicate the bucket: ${refusal}`;
  return `${subject}, but does not have the bucket: declare the bucket in its config, or place it there with \`bucket update --on\``;
}

/**
 * Selects the only initial voter of a bucket that was created at run time, or returns the reason to wait. The
 * definition names one initial holder, so no partition can produce a second group. The leader adds the other
 * voters. An initial holder whose copy is not serving has learned of a complete copy, and must adopt its
 * bootstrap config.
 */
export function selectInitialHolder(
  { core, log, peers }: GroupContext,
  initialHolder: PeerId,
): Voter[] | string {
  if (initialHolder === core.self.peer && log.bucket.copy === 'serving') {
    return [peers.toVoter(initialHolder) as Voter];
  }
  const name = core.members.get(initialHolder)?.name ?? initialHolder;
  return `waiting for a holder, or for the initial holder ${name}`;
}

/**
 * Selects the initial voters when the config gives only their number: the first `count` permanent peers by
 * name. Returns the voters to propose or, if this peer must not propose any yet, a string with the reason.
 *
 * A selected peer is replaced only by one that sorts before it, even across restarts. Two selections with a
 * common voter therefore never both bootstrap (rule "monotonic selection" in docs/internals/consensus.md).
 */
export function selectVoters(context: GroupContext, turn: Turn, count: number): Voter[] | string {
  const { core, log, peers } = context;
  const before = log.hardState.selectedVoters ?? [];
  const absent = before.filter((voter) => isAbsent(context, voter));
  const knownPeers = [...peers.listPermanent(), ...absent, ...listUnmetHolders(context)];
  const candidates = new Map(knownPeers.map((candidate) => [candidate.peer, candidate]));
  const selected = sortVoters([...candidates.values()]).slice(0, count);
  const isSelfSelected = selected.some(({ peer }) => peer === core.self.peer);
  peers.selected = isSelfSelected ? selected : [];
  if (selected.length < count) return `it needs ${count} permanent peers, and has found ${selected.length}`;
  const missing = selected.find(({ peer }) => !peers.toVoter(peer));
  if (missing) {
    const unreachable = `${missing.name} was selected as a voter, but is unreachable: ${describeAbsentVoter(missing.peer)}`;
    return describeLinkedVoter(context, missing.peer) ?? unreachable;
  }
  const voters = selected.flatMap(({ peer }) => peers.toVoter(peer) ?? []);
  const hasChanged = voters.some(({ peer }, i) => peer !== before[i]?.peer);
  if (hasChanged) log.saveHardState(turn, { selectedVoters: voters });
  // After a crash, this peer must still know which selection it has proposed.
  if (!log.isDurable) return 'this peer is saving its selection of voters';
  return voters;
}

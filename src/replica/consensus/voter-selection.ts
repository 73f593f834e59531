import { isEvicted, isSuccessor } from '../../protocol/member-records.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Turn } from '../core/turn-context.js';
import type { GroupContext } from './group-context.js';
import type { PeerId } from '../../model/base/ids.js';

/** Sorts voters by name. All peers compute the same order, because the peer id breaks ties. */
export const sortVoters = (voters: readonly Voter[]): Voter[] =>
  voters.toSorted((a, b) => (`${a.name} ${a.peer}` < `${b.name} ${b.peer}` ? -1 : 1));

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
  if (initialHolder === core.self.peer && log.bucket.copy === 'serving')
    return [peers.toVoter(initialHolder) as Voter];
  return `waiting for a holder, or for the initial holder ${core.members.get(initialHolder)?.name ?? initialHolder}`;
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
  if (core.options.usesDns && !core.addresses.isResolved) return 'DNS has not returned any address yet';
  const linked = peers.listPermanent();
  const { selectedVoters: before = [] } = log.hardState;
  const isGone = (voter: Voter): boolean => {
    const record = core.members.get(voter.peer);
    return (record !== undefined && isEvicted(record)) || linked.some((other) => isSuccessor(voter, other));
  };
  const absent = before.filter((voter) => !peers.toVoter(voter.peer) && !isGone(voter));
  const voters = sortVoters([...linked, ...absent]).slice(0, count);
  if (voters.length < count) return `it needs ${count} permanent peers, and has found ${voters.length}`;
  const missing = voters.find((voter) => absent.includes(voter));
  if (missing)
    return `${missing.name} was selected as a voter, but is unreachable: start it, or evict it with \`rumeur <config> removePeer --evict -- ${missing.peer}\``;
  if (voters.some(({ peer }, i) => peer !== before[i]?.peer))
    log.saveHardState(turn, { selectedVoters: voters });
  if (!log.isDurable) return 'this peer is saving its selection of voters';
  return isStillConnecting(context) ? 'this peer is still connecting to other peers' : voters;
}

/**
 * Whether a first dial or a handshake is in progress. The peer at the other end may already have a bootstrap
 * config, or may sort before the selected voters (rule "meet before bootstrap").
 */
function isStillConnecting({ core, log, peers }: GroupContext): boolean {
  for (const { dialing, failures } of core.addresses.active()) if (dialing && failures === 0) return true;
  return [...core.links.values()].some(
    (link) => link.hello && !link.closing && link.shared.has(log.bucket.name) && !peers.getHello(link),
  );
}

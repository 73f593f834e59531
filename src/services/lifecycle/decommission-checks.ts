/** The reasons to refuse a decommission. A check changes nothing, so the dry run makes all of them. */
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { parseStoredName, toUserName } from '../../model/placement/stored-names.ts';
import type { Engine } from '../../runtime/engine.ts';
import { listCompleteHolders } from '../cluster/last-copies.ts';
import { formatPeerNames, leavesMajority, type NamedPeer, type Survey } from '../cluster/survey.ts';

const SILENT_HINT =
  'start or connect these peers, or run the command at a peer that reaches them. Remove one that is permanently lost with `rumeur <config> removePeer <peer> --evict`';

export const isShard = (stored: BucketName): boolean => parseStoredName(stored).shard !== undefined;

/** In a minority, this peer cannot distinguish a dead peer from one that runs behind a partition. */
export function checkMajority({ responsive, silent }: Survey, target: NamedPeer): void {
  const absent = silent.filter(({ id }) => id !== target.id);
  if (absent.length === 0) return;
  const remaining = responsive.length + absent.length;
  if (leavesMajority(remaining, absent.length)) return;
  throw new RumeurError(
    'INVALID_STATE',
    `a majority of the remaining members must confirm that ${target.name} is down, but this peer cannot reach ${formatPeerNames(absent)}`,
    { hint: SILENT_HINT },
  );
}

/** @param unsynced the members that may have records of the target that this peer lacks */
export function checkRecordsKnown(survey: Survey, target: NamedPeer, unsynced: readonly NamedPeer[]): void {
  if (unsynced.length === 0) return;
  const isInTransit = unsynced.every(({ id }) => survey.hasResponded(id));
  const code = isInTransit ? 'CATCHING_UP' : 'INVALID_STATE';
  throw new RumeurError(
    code,
    `${target.name} may have signed tokens, admissions or evictions that reached only ${formatPeerNames(unsynced)}`,
    { hint: SILENT_HINT },
  );
}

/** Another running member must serve each bucket of which an unreachable peer has a complete copy. */
export function checkCopiesOfDeadPeer(
  { placement, inspector }: Engine,
  survey: Survey,
  target: NamedPeer,
): void {
  for (const stored of inspector.listAnnouncedBuckets(target.id)) {
    if (placement.catalog.isDeleted(parseStoredName(stored))) continue;
    if (!listCompleteHolders(placement, stored).includes(target.id)) continue;
    if (survey.listServing(stored).length === 0) throw createLastCopyError(target, stored);
  }
}

/** A neighbour must serve each unsharded bucket of this peer, because the handover needs a link. */
export function checkOwnCopies(engine: Engine, survey: Survey, self: NamedPeer): void {
  for (const { name: stored } of engine.buckets()) {
    if (isShard(stored)) continue;
    const sharing = engine.placement.listCopies(stored).map(({ peer }) => peer);
    const others = survey.listServing(stored).filter(({ id }) => id !== self.id && sharing.includes(id));
    const hasServingNeighbour = others.some(({ id }) => survey.isLinked(self.id, id));
    if (!hasServingNeighbour) throw createLastCopyError(self, stored);
  }
}

/** A shard moves only while all its new holders run, and any candidate can become one. */
export function checkShardCanMove(
  { placement }: Engine,
  survey: Survey,
  self: NamedPeer,
  stored: BucketName,
): void {
  const definition = placement.catalog.findOwner(stored);
  if (!definition) return;
  const candidates = placement.listShardCandidates(definition).map(({ peer }) => peer);
  const hasOtherCandidate = candidates.some((peer) => peer !== self.id);
  if (!hasOtherCandidate) throw createLastCopyError(self, stored);
  const absent = survey.silent.filter(({ id }) => candidates.includes(id));
  if (absent.length === 0) return;
  throw new RumeurError(
    'INVALID_STATE',
    `the shards of bucket '${definition.name}' cannot move, because this peer cannot reach ${formatPeerNames(absent)}`,
    { hint: 'first start or decommission these peers' },
  );
}

/** The running members must stay connected without this peer. */
export function checkOtherRoutes(survey: Survey, self: NamedPeer): void {
  const [first, ...others] = survey.responsive.filter(({ id }) => id !== self.id);
  if (!first) return;
  // A breadth-first search: the loop also visits the peers that it adds.
  const reached = new Set([first.id]);
  for (const from of reached) {
    for (const { id } of others) {
      if (survey.isLinked(from, id) || survey.isLinked(id, from)) reached.add(id);
    }
  }
  const cutOff = others.filter(({ id }) => !reached.has(id));
  if (cutOff.length === 0) return;
  throw new RumeurError(
    'INVALID_STATE',
    `${self.name} is the only route between ${first.name} and ${formatPeerNames(cutOff)}`,
    { hint: 'discovery is off: first link these peers with `rumeur <config> addPeer`' },
  );
}

const createLastCopyError = ({ name }: NamedPeer, stored: BucketName): RumeurError =>
  new RumeurError('INVALID_STATE', `${name} may have the last copy of bucket '${toUserName(stored)}'`, {
    hint: 'first connect another permanent peer that stores this bucket on disk. `bucket update --on` assigns it to more peers. To give up the data, use `rumeur <config> removePeer <peer> --evict`',
  });

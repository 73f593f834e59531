/** A recovery starts a new history of a bucket. These checks refuse it while the old one may continue. */
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { Engine } from '../../runtime/engine.ts';
import { formatPeerNames, type Survey } from './survey.ts';

/**
 * Checks the shards that `bucket update --recover` would start empty. A holder may have completed its copy
 * since its last announcement.
 * @throws RumeurError `INVALID_STATE`
 */
export function checkCopiesAreLost(
  placement: PlacementView,
  survey: Survey,
  shards: readonly BucketName[],
): void {
  for (const stored of shards) {
    const copies = placement.listCopies(stored);
    const hasCompleteCopy = copies.some(({ state }) => state !== 'joining');
    if (hasCompleteCopy) continue;
    const holders = [...placement.listAssigned(stored), ...copies.map(({ peer }) => peer)];
    const silent = survey.silent.filter(({ id }) => holders.includes(id));
    // Temporary and in-memory peers announce no copies, but they would continue the old history too.
    const serving = survey.running.filter(({ id }) => survey.getCopyState(id, stored) === 'serving');
    const possible = [...serving, ...silent];
    if (possible.length === 0) continue;
    throw new RumeurError(
      'INVALID_STATE',
      `${formatPeerNames(possible)} may have a complete copy of '${toUserName(stored)}'`,
      {
        hint: 'start or connect these members, or evict them if their data is lost. If such a peer is temporary or in memory, export its data and stop it',
      },
    );
  }
}

/**
 * Checks the silent in-memory peers. They announce no copies but can be voters, so they could go on granting
 * the locks of a leader bucket. Only the operator knows whether they have stopped.
 * @throws RumeurError `INVALID_STATE`
 */
export function checkInMemoryVotersAreGone(
  { inspector }: Engine,
  survey: Survey,
  { name, initialHolder, initialVoters }: BucketDefinition,
): void {
  const candidates = new Set<PeerId>();
  for (const { id, temporary } of inspector.peers()) {
    if (id !== null && !temporary) candidates.add(id);
  }
  // The initial holder of a rebuilt bucket belongs to the lost cluster.
  const isRebuilt = initialVoters !== undefined;
  if (!isRebuilt) candidates.add(initialHolder);
  const silent = [...candidates]
    .filter((id) => !survey.hasResponded(id) && !inspector.hasMemberRecord(id))
    .map((id) => ({ id, name: inspector.identifyPeer(id).name ?? id }));
  if (silent.length === 0) return;
  throw new RumeurError(
    'INVALID_STATE',
    `in-memory peers that do not respond may still lead '${name}': ${formatPeerNames(silent)}`,
    { hint: 'connect these peers. If you are sure that they have stopped, repeat the recovery with --force' },
  );
}

/**
 * Checks the holders that have no link to this peer. The replica checks its neighbours.
 * @throws RumeurError `INVALID_STATE`
 */
export function checkQuorumIsLost(survey: Survey, self: PeerId, stored: BucketName): void {
  const bucket = toUserName(stored);
  const ownIndex = survey.getLeadership(self, stored)?.commitIndex ?? 0;
  for (const { id, name } of survey.running) {
    const report = survey.getLeadership(id, stored);
    if (!report || survey.isLinked(self, id)) continue;
    const hasQuorum = report.failureTolerance >= 0;
    if (report.role === 'leader' && hasQuorum) {
      throw new RumeurError('INVALID_STATE', `${name} leads bucket '${bucket}', so no recovery is needed`, {
        hint: `this peer has no link to ${name}; add one with addPeer`,
      });
    }
    if (report.commitIndex > ownIndex) {
      throw new RumeurError('INVALID_STATE', `${name} has more recent writes to '${bucket}' than this peer`, {
        hint: `run \`rumeur <its config> voters ${bucket} --recover-quorum\` at that peer`,
      });
    }
  }
}

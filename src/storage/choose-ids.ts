// Separate from open-store.ts because the simulator uses it in the browser, without a file system.
import { assert, RumeurError } from '../model/base/errors.ts';
import { isId, type WriterId, type PeerId } from '../model/base/ids.ts';
import { toCopiedVoterId } from '../model/consensus/voter-ids.ts';
import type { ReplayResult } from './log/replay.ts';
import { COPY_HINT, type CopyRule } from '../model/copy-answers.ts';

/**
 * A peer that has never met another peer needs no answer: no cluster depends on its votes or its writes. But if
 * its config names peers, it is about to join their cluster, with leader buckets that have elected it alone.
 * @throws RumeurError `CONFIG_INVALID` if the store is a copy, and the operator has not said what it is
 */
export function rejectUnexplainedCopy(
  { isCopy, ids, state }: Pick<ReplayResult, 'isCopy' | 'ids' | 'state'>,
  { ifCopied, namesPeers = false }: CopyRule,
  directory: string,
): void {
  if (!isCopy || ifCopied !== undefined) return;
  const knownIds = [...state.members.keys(), ...state.addresses.flatMap(({ id }) => id ?? [])];
  const hasMetOthers = knownIds.some((id) => id !== ids?.peer);
  if (!hasMetOthers && !namesPeers) return;
  throw new RumeurError('CONFIG_INVALID', `${directory} is a copy of a peer's data directory`, {
    hint: COPY_HINT,
    details: { reason: 'copied' },
  });
}

/**
 * Chooses the peer id and writer id to use when a store is opened.
 * @param newId returns a random id
 * @param isNewPeer whether the stored ids may be in use elsewhere, or may have voted since the store was copied
 */
export function chooseIds(
  found: ReplayResult,
  newId: () => string,
  isNewPeer = found.isCopy,
): { peer: PeerId; writerId: WriterId } {
  const fresh = (): string => {
    const id = newId();
    assert(isId(id), 'an id must be a 21-character nanoid');
    return id;
  };
  if (!found.ids || isNewPeer) return { peer: fresh() as PeerId, writerId: fresh() as WriterId };
  const { peer, writerId } = found.ids;
  // The log may lack writes that other peers have received, and their versions must not be used again.
  if (!found.isUntouched) return { peer, writerId: fresh() as WriterId };
  return { peer, writerId };
}

/**
 * Gives a copied store new voter ids, because no answer can prove that the copy is current. Call it before the
 * state is loaded. The checkpoint that turns the copy into an original then stores them.
 */
export function renewVoterIds({ state }: Pick<ReplayResult, 'state'>, newId: () => string): void {
  for (const bucket of state.buckets.values()) {
    const { raftLog } = bucket;
    if (!raftLog?.hardState.voterId) continue;
    const voterId = toCopiedVoterId(raftLog.hardState.voterId, newId());
    bucket.raftLog = { ...raftLog, hardState: { ...raftLog.hardState, voterId } };
  }
}

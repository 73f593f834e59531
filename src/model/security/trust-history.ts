/** What two peers tell each other in a handshake, to find out whether their trust records can be merged. */
import * as z from 'zod';
import { computeDigest } from './key-fingerprint.js';
import { checkpointRef, type KeyOrigin, keyOrigin } from './trust-statement-schemas.js';
import type { TrustStore } from './trust-store.js';

export const trustHistory = z.object({
  origin: keyOrigin.optional(),
  /** The checkpoint that the sender has adopted, or is about to adopt. */
  checkpoint: checkpointRef.optional(),
  /** Whether the sender knows the receiver as a member. */
  knowsReceiver: z.boolean().optional(),
});
export type TrustHistory = z.output<typeof trustHistory>;

export function describeHistory(store: TrustStore, receiver: string, isTemporary = false): TrustHistory {
  const { state } = store;
  const newest = store.offeredCheckpoint ?? state.checkpoint?.statement;
  // No checkpoint lists a guest, however long it runs.
  const isGuest = isTemporary && !state.isAdmitted;
  return {
    origin: isGuest ? undefined : findOrigin(store),
    checkpoint: newest && { subject: newest.subject, cutoff: newest.cutoff },
    knowsReceiver: state.isMember(receiver),
  };
}

function findOrigin({ state, self }: TrustStore): KeyOrigin | undefined {
  if (!state.root) return undefined;
  const times = state.listAdmissionsBy(self).map(({ statement }) => statement.at ?? 0);
  const isSettled = times.length === 0 || state.checkpoint?.keys.has(self);
  // The receiver is not authenticated yet, and could use the root key itself to request a membership proof.
  return { cluster: computeDigest(state.root.key), at: isSettled ? state.cutoff : Math.min(...times) };
}

/**
 * Returns why the records of a peer cannot be merged with the local ones, if they cannot.
 * @param hasCredential whether the two sides share a credential, with which all their peers exchange checkpoints
 */
export function findHistoryConflict(
  store: TrustStore,
  key: string,
  theirs: TrustHistory,
  hasCredential: boolean,
): 'forgotten' | 'unrelated' | undefined {
  const { state } = store;
  if (state.isMember(key)) return undefined;
  // The key may have been evicted, and its records may include revoked tokens.
  if (state.checkpoint?.hasForgotten(key, theirs.origin)) return 'forgotten';
  const ours = describeHistory(store, key);
  if (theirs.knowsReceiver || ours.checkpoint?.subject === theirs.checkpoint?.subject) return undefined;
  // One checkpoint would replace the other, and end the members and tokens of that side.
  if (ours.checkpoint && theirs.checkpoint) return 'unrelated';
  // An invitation offers the checkpoint to one peer only, and not to the rest of its cluster.
  const areTwoClusters = ours.origin && theirs.origin && ours.origin.cluster !== theirs.origin.cluster;
  return areTwoClusters && !hasCredential ? 'unrelated' : undefined;
}

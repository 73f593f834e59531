/** What two peers tell each other in a handshake, to find out whether their trust records can be merged. */
import * as z from 'zod';
import { isNewerCheckpoint } from './checkpoint.js';
import { computeDigest } from './key-fingerprint.js';
import { checkpointRef, epochMs, type KeyOrigin, keyOrigin, oldRecords } from './trust-statement-schemas.js';
import type { TrustStore } from './trust-store.js';

/** For this long after its first admission, a cluster can still adopt an older root, and its checkpoint. */
const MAX_FORMATION_MS = 600_000;

export const trustHistory = z.object({
  origin: keyOrigin.optional(),
  /** The checkpoint that the sender has adopted, or is about to adopt. */
  checkpoint: checkpointRef.optional(),
  /** Whether the sender knows the receiver as a member. */
  knowsReceiver: z.boolean().optional(),
  /** From the sender's presence record. A new peer continues this probation. */
  probation: z.object({ oldRecords, lateAt: epochMs.optional() }).optional(),
});
export type TrustHistory = z.output<typeof trustHistory>;

export function describeHistory(store: TrustStore, receiver: string, isTemporary = false): TrustHistory {
  const { state } = store;
  const newest = store.offeredCheckpoint ?? state.checkpoint?.statement;
  // No checkpoint lists a guest, however long it runs.
  const isGuest = isTemporary && !state.isAdmitted;
  const presence = state.presences.get(store.self)?.statement;
  return {
    origin: isGuest ? undefined : findOrigin(store),
    checkpoint: newest && { subject: newest.subject, cutoff: newest.cutoff },
    knowsReceiver: state.isMember(receiver),
    probation: presence?.oldRecords && { oldRecords: presence.oldRecords, lateAt: presence.lateAt },
  };
}

function findOrigin({ state, self }: TrustStore): KeyOrigin | undefined {
  if (!state.root) return undefined;
  const times = state.listAdmissionsBy(self).map(({ statement }) => statement.at ?? 0);
  const isSettled = times.length === 0 || state.checkpoint?.keys.has(self);
  // The receiver is not authenticated yet, and could use the root key itself to request a membership proof.
  return { cluster: computeDigest(state.root.key), at: isSettled ? state.cutoff : Math.min(...times) };
}

/** Whether this peer belongs to no cluster yet, or to one that has only just started. */
export function isForming({ state }: TrustStore, clock: number): boolean {
  if (state.checkpoint) return false;
  return !state.root || clock - state.root.at < MAX_FORMATION_MS;
}

/** Whether this peer has joined a cluster, and has not received its records yet. */
export function awaitsFirstSync(store: TrustStore): boolean {
  const { state, self } = store;
  if (state.checkpoint || state.root?.key === self) return false;
  if (store.offeredCheckpoint) return true;
  if (store.hasSynced) return false;
  return store.records.every(({ by, statement }) => by === self || statement.kind === 'admit');
}

/** Takes over the checkpoint and the probation of the peer through which this peer joins. */
export function followHistory(store: TrustStore, { checkpoint, probation }: TrustHistory): void {
  if (checkpoint) store.offerCheckpoint(checkpoint);
  if (probation && !store.hasSynced) store.renewPresence(probation);
}

/** What a handshake has found out about the remote peer. */
export interface RemoteHistory {
  readonly history: TrustHistory;
  readonly clock: number;
  /** Whether it has the secret, or a key or certificate that the config trusts. */
  readonly hasCredential: boolean;
  /** Whether either side redeems an invitation. */
  readonly hasInvitation: boolean;
  /**
   * Whether the local peer joins through it, and so adopts its checkpoint without a check. A concurrent
   * handshake can change the result.
   */
  readonly isInviter: () => boolean;
}

/** Returns why the records of a peer cannot be merged with the local ones, if they cannot. */
export function findHistoryConflict(
  store: TrustStore,
  key: string,
  { history: theirs, hasCredential, hasInvitation, isInviter }: RemoteHistory,
  clock: number,
): 'forgotten' | 'unrelated' | 'postdated' | 'outdated' | undefined {
  const { state } = store;
  const offer = isInviter() ? theirs.checkpoint : undefined;
  const isNewOffer = offer !== undefined && isNewerCheckpoint(offer, store.offeredCheckpoint);
  // Such a checkpoint would void all admissions until its cutoff.
  if (isNewOffer && offer.cutoff > clock) return 'postdated';
  if (state.isMember(key)) return undefined;
  // The key may have been evicted, and its records may include revoked tokens.
  if (state.checkpoint?.hasForgotten(key, theirs.origin)) return 'forgotten';
  // The key may have joined through a forgotten key. It would keep trusting that key, and its revoked tokens.
  if (!hasInvitation && isBehind(store, theirs)) return 'outdated';
  const ours = describeHistory(store, key);
  if (theirs.knowsReceiver || ours.checkpoint?.subject === theirs.checkpoint?.subject) return undefined;
  // One checkpoint would replace the other, and end the members and tokens of that side.
  if (ours.checkpoint && theirs.checkpoint) return 'unrelated';
  const areTwoClusters = ours.origin && theirs.origin && ours.origin.cluster !== theirs.origin.cluster;
  if (!areTwoClusters) return undefined;
  // This peer has no records with which to check the checkpoint of another cluster.
  if (theirs.checkpoint && !isInviter()) return 'unrelated';
  // The peers of a cluster adopt the checkpoint one by one, and need the credential to link in the meantime.
  return hasCredential ? undefined : 'unrelated';
}

/** Whether a peer has joined this cluster, but lacks its checkpoint. */
function isBehind({ state }: TrustStore, { origin, checkpoint }: TrustHistory): boolean {
  const adopted = state.checkpoint?.statement;
  if (!adopted || !origin) return false;
  return adopted.clusters.includes(origin.cluster) && isNewerCheckpoint(adopted, checkpoint);
}

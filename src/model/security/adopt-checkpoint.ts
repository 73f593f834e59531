import type { CheckpointStatement } from './checkpoint.js';
import type { TrustStore } from './trust-store.js';

/**
 * Makes a stored checkpoint the base of the local state. The local key signs this decision, so the eviction of
 * the checkpoint's proposer cannot void it.
 */
export function adoptCheckpoint(store: TrustStore, { subject }: CheckpointStatement, now: number): void {
  const before = store.state;
  store.renewPresence({ checkpoint: subject });
  const after = store.state;
  if (after.isRestricted) return;
  // The checkpoint may forget a key that has just returned to this peer, with evictions and revocations that
  // the proposer lacked. This peer has relied on them, so it signs them again.
  for (const { by, statement } of before.evictionRecords) {
    const isUndone = !after.wasAdmitted(by) && after.isMember(statement.subject);
    // A new peer has not relied on anything yet.
    if (isUndone && store.hasSynced) store.declare(after.buildEviction(statement.subject, now));
  }
  for (const token of before.all('token')) {
    const digest = token.statement.subject;
    const isRevived = before.tokenTable.isWithdrawn(token) && after.tokens.has(digest);
    if (isRevived) store.declare(after.tokenTable.buildRevocation(digest, now));
  }
}

/** Adopts the checkpoint that an admin has offered in a handshake, if its record has arrived. */
export function adoptOfferedCheckpoint(store: TrustStore, now: number): void {
  const offer = store.offeredCheckpoint;
  if (!offer) return;
  const checkpoint = store.state.checkpoints.get(offer.subject);
  // The handshake has checked only the cutoff that the offer states.
  if (checkpoint?.cutoff === offer.cutoff) adoptCheckpoint(store, checkpoint, now);
}

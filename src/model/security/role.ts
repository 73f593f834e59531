/**
 * The roles of the peers of a secure cluster. An `admin` may do everything. A `member` holds and uses only
 * the buckets that are placed on it, and cannot change the membership, the tokens or the buckets.
 */
export const PEER_ROLES = ['admin', 'member'] as const;

export type PeerRole = (typeof PEER_ROLES)[number];

/** The role and the labels that an admin has signed for a peer. */
export interface PeerAccess {
  readonly role: PeerRole;
  readonly labels: Readonly<Record<string, string>>;
}

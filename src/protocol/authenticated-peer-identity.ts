// This type is separate from link-state.ts, because the public types import it and must not depend on Node.js
// types.

/** The authenticated identity of the remote peer of a link, in a secure cluster. */
export interface PeerIdentity {
  /** The fingerprint of the remote peer's public key. */
  readonly key: string;
  /** The address that the remote peer appears to have. Used if that peer does not advertise an address. */
  readonly url: string | null;
  /** Set for a temporary peer that has no admission record. */
  readonly isGuest?: true | undefined;
}

/** The part of a `TrustState` that `isTrusted` uses. */
type KeyChecks = Record<'isEvicted' | 'isTrusted', (key: string) => boolean>;

/** Whether an authenticated peer may still use its connection. */
export const isTrusted = (trust: KeyChecks, { key, isGuest }: PeerIdentity): boolean =>
  isGuest ? !trust.isEvicted(key) : trust.isTrusted(key);

// Not in link.ts: public types name it, and must not reach those of Node.js.

/** The authenticated identity of the remote peer of a link, in a secure cluster. */
export interface PeerIdentity {
  /** The fingerprint of its key. */
  readonly key: string;
  /** Where it seems to be reached, should it not say so itself. */
  readonly url: string | null;
}

// Not in link.ts: public types name it, and must not reach those of Node.js.

/** What is known of the other side before a link of a secure cluster begins. */
export interface PeerIdentity {
  /** The fingerprint of its key. */
  readonly key: string;
  /** Where it seems to be reached, should it not say so itself. */
  readonly url: string | null;
}

import { randomBytes } from 'node:crypto';
import QuickLRU from 'quick-lru';
import { computeDigest } from '../model/security/key-fingerprint.js';
import type { Labels } from '../model/placement/selectors.js';
import type { InvitationRedeemer } from '../protocol/peer-authentication.js';
import { SECRET_BYTES } from '../protocol/invitation.js';

/** A `QuickLRU` holds up to twice its `maxSize`, so only the newer half of these is certain to stay. */
const MAX_OPEN_INVITATIONS = 2048;

interface IssuedInvitation {
  /**
   * The expiry time on both the monotonic and the wall clock. Neither is reliable alone: the monotonic clock
   * stops while the machine sleeps, and the wall clock can be set back.
   */
  readonly until: { readonly mono: number; readonly wall: number };
  readonly labels: Labels;
  usedBy?: string;
}

/**
 * The open invitations. They are kept only in the memory of the inviting peer. That peer can therefore
 * enforce single use without consensus, and restoring a backup cannot revive an invitation.
 */
export class Invitations {
  readonly #issued = new QuickLRU<string, IssuedInvitation>({ maxSize: MAX_OPEN_INVITATIONS / 2 });
  readonly #clock: () => number;

  constructor(clock: () => number) {
    this.#clock = clock;
  }

  issue(ttlMs: number, labels: Labels): { secret: string; expiresAt: number } {
    const secret = randomBytes(SECRET_BYTES).toString('base64url');
    const until = { mono: performance.now() + ttlMs, wall: Math.floor(this.#clock()) + ttlMs };
    this.#issued.set(computeDigest(secret), { until, labels });
    return { secret, expiresAt: until.wall };
  }

  /**
   * Redeems an invitation. The same peer, identified by its public key, may redeem the invitation again,
   * because the first response may have been lost.
   * @returns the reason for a refusal, or `undefined` on success
   */
  readonly redeem: InvitationRedeemer['redeem'] = (secret, key) => {
    const issued = this.#issued.get(computeDigest(secret));
    if (!issued) return 'uninvited';
    const isUsedByAnother = issued.usedBy !== undefined && issued.usedBy !== key;
    if (isUsedByAnother) return 'used';
    if (performance.now() >= issued.until.mono || this.#clock() >= issued.until.wall) return 'expired';
    issued.usedBy = key;
    return undefined;
  };

  readonly getLabels: InvitationRedeemer['getLabels'] = (secret) => {
    const issued = this.#issued.get(computeDigest(secret));
    return issued?.labels ?? {};
  };
}

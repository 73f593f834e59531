import { randomBytes } from 'node:crypto';
import { LruMap } from '../model/base/lru-map.js';
import { computeDigest } from '../model/security/keys.js';
import type { InvitationRedeemer } from '../protocol/peer-authentication.js';
import { SECRET_BYTES } from '../protocol/invitation.js';

interface Issued {
  /** By both clocks: the monotonic one stands still while a machine sleeps, the other may be set back. */
  readonly until: { readonly mono: number; readonly wall: number };
  usedBy?: string;
}

/** Known to who has invited alone, and in its memory alone: so "once" needs no agreement, and no restored disk brings one back. */
export class Invitations {
  readonly #issued = new LruMap<string, Issued>(1024);
  readonly #clock: () => number;

  constructor(clock: () => number) {
    this.#clock = clock;
  }

  issue(ttlMs: number): { secret: string; expiresAt: number } {
    const secret = randomBytes(SECRET_BYTES).toString('base64url');
    const until = { mono: performance.now() + ttlMs, wall: Math.floor(this.#clock()) + ttlMs };
    this.#issued.set(computeDigest(secret), { until });
    return { secret, expiresAt: until.wall };
  }

  /** The same key may come again: the answer may have been lost. */
  readonly redeem: InvitationRedeemer['redeem'] = (secret, key) => {
    const issued = this.#issued.get(computeDigest(secret));
    if (!issued) return 'uninvited';
    if ((issued.usedBy ?? key) !== key) return 'used';
    if (performance.now() >= issued.until.mono || this.#clock() >= issued.until.wall) return 'expired';
    issued.usedBy = key;
    return undefined;
  };
}

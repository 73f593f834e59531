import { randomBytes } from 'node:crypto';
import QuickLRU from 'quick-lru';
import { computeDigest } from '../model/security/key-fingerprint.ts';
import type { Labels } from '../model/placement/selectors.ts';
import type { InvitationRedeemer } from '../protocol/peer-authentication.ts';
import { SECRET_BYTES } from '../protocol/invitation.ts';

/** A `QuickLRU` holds up to twice its `maxSize`, so only the newer half of these is certain to stay. */
const MAX_OPEN_INVITATIONS = 2048;
const ID_BYTES = 4;

interface IssuedInvitation {
  readonly id: string;
  /**
   * The expiry time on both the monotonic and the wall clock. Neither is reliable alone: the monotonic clock
   * stops while the machine sleeps, and the wall clock can be set back.
   */
  readonly until: { readonly mono: number; readonly wall: number };
  readonly labels: Labels;
  readonly uses: number;
  /** The fingerprints of the keys that have taken a use. */
  readonly usedBy: Set<string>;
}

interface ListedInvitation extends Pick<IssuedInvitation, 'id' | 'uses' | 'labels'> {
  readonly expiresAt: number;
  readonly usesLeft: number;
}

/**
 * The open invitations. They are kept only in the memory of the inviting peer. That peer can therefore
 * count the uses without consensus, and neither a crash nor a restored backup can give a use back.
 */
export class Invitations {
  readonly #issued = new QuickLRU<string, IssuedInvitation>({ maxSize: MAX_OPEN_INVITATIONS / 2 });
  readonly #clock: () => number;

  constructor(clock: () => number) {
    this.#clock = clock;
  }

  issue(ttlMs: number, uses: number, labels: Labels): { secret: string; id: string; expiresAt: number } {
    const secret = randomBytes(SECRET_BYTES).toString('base64url');
    const id = randomBytes(ID_BYTES).toString('hex');
    const until = { mono: performance.now() + ttlMs, wall: Math.floor(this.#clock()) + ttlMs };
    this.#issued.set(computeDigest(secret), { id, until, labels, uses, usedBy: new Set() });
    return { secret, id, expiresAt: until.wall };
  }

  /** Lists the invitations that have not expired, in the order in which they will. */
  list(): ListedInvitation[] {
    const unexpired = [...this.#issued.values()].filter((issued) => !this.#hasExpired(issued));
    unexpired.sort((a, b) => a.until.wall - b.until.wall);
    return unexpired.map(({ id, until, uses, usedBy, labels }) => ({
      id,
      expiresAt: until.wall,
      uses,
      usesLeft: uses - usedBy.size,
      labels,
    }));
  }

  /** @returns whether an invitation had this id */
  revoke(id: string): boolean {
    for (const [digest, issued] of this.#issued) {
      if (issued.id === id) return this.#issued.delete(digest);
    }
    return false;
  }

  #hasExpired({ until }: IssuedInvitation): boolean {
    return performance.now() >= until.mono || this.#clock() >= until.wall;
  }

  /**
   * Takes one use of an invitation. The same peer, identified by its public key, may redeem the invitation
   * again without taking another, because the first response may have been lost.
   * @returns the reason for a refusal, or `undefined` on success
   */
  readonly redeem: InvitationRedeemer['redeem'] = (secret, key) => {
    const issued = this.#issued.get(computeDigest(secret));
    if (!issued) return 'uninvited';
    const { uses, usedBy } = issued;
    const isUsedByOthers = usedBy.size >= uses && !usedBy.has(key);
    if (isUsedByOthers) return uses === 1 ? 'used' : 'usedUp';
    if (this.#hasExpired(issued)) return 'expired';
    usedBy.add(key);
    return undefined;
  };

  readonly getLabels: InvitationRedeemer['getLabels'] = (secret) => {
    const issued = this.#issued.get(computeDigest(secret));
    return issued?.labels ?? {};
  };
}

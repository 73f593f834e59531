import { RumeurError } from '../../model/base/errors.js';
import { parsePeerUrl } from '../../model/base/addresses.js';
import type { AdvertisedAddress } from '../../net/advertised-address.js';
import { join } from '../../security/join.js';
import type { Keyring } from '../../security/keyring.js';
import { listOwnAddresses } from '../../security/certificate-renewal.js';
import { formatInvitation } from '../../protocol/invitation.js';
import type { InviteResult } from '../../contract/schemas/admin.js';
import type { InviteOptions, JoinResult } from '../../contract/types/admission.js';
import type { PeerInfo } from '../../contract/schemas/status.js';
import { quote } from '../../contract/suggest.js';
import type { PeerAuthenticator } from '../../security/peer-authenticator.js';
import { allowsUnauthenticated } from '../../config/security-mode.js';
import type { PeerId } from '../../model/base/ids.js';

const [DEFAULT_INVITATION_TTL_MS, MAX_INVITATION_TTL_MS] = [600_000, 86_400_000];

/** Who comes into a secure cluster and who goes, as people ask for it. */
export class Admissions {
  readonly #keyring: Keyring;
  readonly #ownAddress: AdvertisedAddress;
  readonly #peerAuthenticator: PeerAuthenticator;

  constructor(keyring: Keyring, ownAddress: AdvertisedAddress, peerAuthenticator: PeerAuthenticator) {
    this.#keyring = keyring;
    this.#ownAddress = ownAddress;
    this.#peerAuthenticator = peerAuthenticator;
  }

  invite({ ttlMs = DEFAULT_INVITATION_TTL_MS, url: given }: InviteOptions): InviteResult {
    if (!Number.isInteger(ttlMs) || ttlMs < 1 || ttlMs > MAX_INVITATION_TTL_MS)
      throw new RumeurError('ARGUMENT_INVALID', 'an invitation holds for 1 ms to a day', {
        hint: 'peers that come by themselves, at any time, are let in by cluster.secretFile',
      });
    const url = parsePeerUrl(
      given ?? this.#ownAddress.advertisedUrl ?? this.#ownAddress.buildUrl(listOwnAddresses()[0]),
    );
    const { secret, expiresAt } = this.#keyring.invitations.issue(ttlMs);
    return { invitation: formatInvitation({ url, key: this.#keyring.register.self, secret }), expiresAt };
  }

  join(invitation: string): Promise<JoinResult> {
    return join(this.#keyring, invitation, this.#keyring.config.cluster.name);
  }

  /** Gives the rows their fingerprints, and each member that has none a row: whoever may come in can be seen, and evicted. */
  addFingerprints(
    rows: readonly PeerInfo[],
    onLinks: ReadonlyMap<PeerId | undefined, string | undefined>,
  ): PeerInfo[] {
    const { state } = this.#keyring.register;
    const known = rows.flatMap((plain): PeerInfo[] => {
      const lastError = plain.direction === null && this.#peerAuthenticator.refusals.get(plain.url ?? '');
      const row = lastError ? { ...plain, lastError } : plain;
      const fingerprint = row.id && (onLinks.has(row.id) ? onLinks.get(row.id) : state.findKey(row.id));
      if (!fingerprint) return [row];
      return state.isMember(fingerprint) ? [{ ...row, fingerprint }] : [];
    });
    const listed = new Set(known.map(({ fingerprint }) => fingerprint));
    const unlisted = [...state.members].filter(([fingerprint]) => !listed.has(fingerprint));
    return [...known, ...unlisted.map(([fingerprint, name]) => ({ ...UNSEEN_MEMBER, name, fingerprint }))];
  }

  /** Evicts a key. @param row of the peer that was named so, if it has one */
  async evict(named: string, row: PeerInfo | undefined): Promise<void> {
    const { register, config } = this.#keyring;
    const key = row?.fingerprint ?? named;
    if (key === register.self)
      throw new RumeurError('ARGUMENT_INVALID', `${quote(named)} has the key of this peer`, {
        hint: 'evict it at another one',
      });
    if (register.state.isMember(key)) return this.#keyring.declare(register.state.buildEviction(key));
    // Among peers with security off there is no more than an id to keep out. Else it would only seem to be done.
    if (allowsUnauthenticated(config) && row?.id) return;
    throw new RumeurError('NOT_FOUND', `no key of a member is known for ${quote(named)}`, {
      hint: 'name it by its fingerprint, as getPeers shows it',
    });
  }
}

const UNSEEN_MEMBER = {
  url: null,
  id: null,
  state: 'connecting',
  rttMs: null,
  direction: null,
  discoveredVia: 'gossip',
} as const;

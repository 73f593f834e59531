import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { parsePeerUrl } from '../../model/base/addresses.ts';
import type { AdvertisedAddress } from '../../net/advertised-address.ts';
import { join } from '../../security/join.ts';
import type { Keyring } from '../../security/keyring.ts';
import { findOwnAddress } from '../../security/find-own-address.ts';
import { formatInvitation } from '../../protocol/invitation.ts';
import type { InvitationInfo, InviteResult } from '../../contract/schemas/lock-and-admin-replies.ts';
import type { InviteOptions, JoinResult } from '../../contract/types/invitations.ts';
import type { PeerInfo } from '../../contract/schemas/status.ts';
import { quote } from '../../plumbing/did-you-mean.ts';
import { allowsUnauthenticated } from '../../config/security-mode.ts';
import type { PeerId } from '../../model/base/ids.ts';

const DEFAULT_INVITATION_TTL_MS = 600_000;
const MAX_INVITATION_TTL_MS = 86_400_000;

/** Manages the membership of a secure cluster: creates and redeems invitations, and evicts members. */
export class Admissions {
  readonly #keyring: Keyring;
  readonly #ownAddress: AdvertisedAddress;

  constructor(keyring: Keyring, ownAddress: AdvertisedAddress) {
    this.#keyring = keyring;
    this.#ownAddress = ownAddress;
  }

  async invite({
    ttlMs = DEFAULT_INVITATION_TTL_MS,
    uses = 1,
    url: requestedUrl,
    labels = {},
  }: InviteOptions): Promise<InviteResult> {
    this.#keyring.checkPermanent();
    if (!Number.isInteger(ttlMs) || ttlMs < 1 || ttlMs > MAX_INVITATION_TTL_MS) {
      throw invalidArgument(
        'the TTL of an invitation must be between 1 ms and one day',
        'to let peers join unattended at any time, use cluster.secretFile',
      );
    }
    const url = parsePeerUrl(requestedUrl ?? (await this.#findDefaultUrl()));
    const { secret, id, expiresAt } = this.#keyring.invitations.issue(ttlMs, uses, labels);
    const invitation = formatInvitation({ url, key: this.#keyring.trustStore.self, secret });
    return { invitation, id, expiresAt };
  }

  listInvitations(): InvitationInfo[] {
    return this.#keyring.invitations.list();
  }

  /** @throws RumeurError `NOT_FOUND` */
  revokeInvitation(id: string): void {
    if (this.#keyring.invitations.revoke(id)) return;
    // The message omits the id, because the caller may have passed the invitation itself.
    throw new RumeurError('NOT_FOUND', 'this peer has no invitation with that id', {
      hint: 'only the peer that created an invitation knows it, and only until it restarts. `rumeur <config> invite list` shows the ids',
    });
  }

  async #findDefaultUrl(): Promise<string> {
    const { advertisedUrl } = this.#ownAddress;
    if (advertisedUrl !== null) return advertisedUrl;
    const host = await findOwnAddress();
    return this.#ownAddress.buildUrl(host);
  }

  join(invitation: string, merge: boolean): Promise<JoinResult> {
    return join(this.#keyring, invitation, this.#keyring.config.cluster.name, merge);
  }

  /**
   * Adds key fingerprints to the rows of the peer list, and appends a row for each member that is not listed
   * yet. An operator can then see and evict every admitted peer.
   */
  addFingerprints(
    rows: readonly PeerInfo[],
    linkFingerprints: ReadonlyMap<PeerId | undefined, string | undefined>,
  ): PeerInfo[] {
    const { state } = this.#keyring.trustStore;
    const findFingerprint = (id: PeerId | null): string | undefined => {
      if (id === null) return undefined;
      // An open link takes precedence over the trust store, even if the link has no fingerprint.
      if (linkFingerprints.has(id)) return linkFingerprints.get(id);
      return state.findKey(id);
    };
    // An evicted peer no longer trusts the members that it admitted, but must show why they refuse it.
    const listsAll = state.isEvicted(this.ownKey);
    const result: PeerInfo[] = [];
    for (const row of rows) {
      const fingerprint = findFingerprint(row.id);
      if (!fingerprint) {
        result.push(row);
        continue;
      }
      const isTrusted = state.isTrusted(fingerprint) || row.temporary;
      if (listsAll || isTrusted) result.push({ ...row, fingerprint });
    }
    const listed = new Set(result.map(({ fingerprint }) => fingerprint));
    for (const [fingerprint, name] of state.trustedKeys) {
      if (!listed.has(fingerprint)) result.push({ ...UNSEEN_MEMBER, name, fingerprint });
    }
    return result;
  }

  /** The fingerprint of the local key. */
  get ownKey(): string {
    return this.#keyring.trustStore.self;
  }

  /** Returns the fingerprint of the key that has declared a peer id. */
  findKey(peer: PeerId): string | undefined {
    return this.#keyring.trustStore.state.findKey(peer);
  }

  isSenior(key: string): boolean {
    return this.#keyring.trustStore.state.isSenior(key);
  }

  isEvicted(key: string): boolean {
    return this.#keyring.trustStore.state.isEvicted(key);
  }

  /** @throws RumeurError `INVALID_STATE` at a temporary peer */
  checkPermanent(): void {
    this.#keyring.checkPermanent();
  }

  /**
   * In permissive mode, a peer may have no key, so banning its id is enough.
   * @throws RumeurError `NOT_FOUND` if authentication is required
   */
  checkKeyIsOptional(name: string): void {
    if (allowsUnauthenticated(this.#keyring.config)) return;
    throw new RumeurError('NOT_FOUND', `the public key of peer ${quote(name)} is unknown`, {
      hint: 'specify the peer by its fingerprint, which getPeers shows',
    });
  }

  /** Evicts a key from the cluster. Its records stay valid as far as this peer has them. */
  async evict(key: string): Promise<void> {
    const { state } = this.#keyring.trustStore;
    if (!state.isEvicted(key)) await this.#keyring.declare(state.buildEviction(key));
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

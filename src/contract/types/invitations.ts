import type { PeerRole } from '../../model/security/role.js';

export type { JoinResult } from '../../model/security/join-result.js';

/** The options of `invite`. */
export interface InviteOptions {
  /**
   * How long the invitation is valid, in milliseconds. Default: ten minutes; maximum: one day. It also
   * expires when the inviting peer restarts.
   */
  readonly ttlMs?: number | undefined;
  /**
   * The URL at which the new peer can reach this peer. Defaults to the `advertise` setting, then to the
   * `host` setting, then to the first address of this machine.
   */
  readonly url?: string | undefined;
  /**
   * `admin` (default) may do everything. A `member` holds and uses only the buckets that are placed on it, and
   * cannot invite, evict, create tokens or change buckets. An invitation cannot demote an admin.
   */
  readonly role?: PeerRole | undefined;
  /**
   * Up to 16 labels, such as `{ shop: 'lyon' }`. The inviting peer signs them, so a `member` cannot change
   * them. To change them, invite the peer again.
   */
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

export type { JoinResult } from '../../model/security/join-result.ts';

/** The options of `invite`. */
export interface InviteOptions {
  /** How many peers the invitation admits, from 1 to 100. Default: 1. */
  readonly uses?: number | undefined;
  /**
   * How long the invitation is valid, in milliseconds. Default: ten minutes; maximum: one day. It also
   * expires when the inviting peer restarts.
   */
  readonly ttlMs?: number | undefined;
  /**
   * The URL at which the new peer can reach this peer. Defaults to the `advertise` setting, then to the
   * `host` setting, then to the address of this machine on its default route.
   */
  readonly url?: string | undefined;
  /**
   * Up to 16 labels, such as `{ shop: 'lyon' }`. They override the labels in the config of the new
   * peer. To change them, invite the peer again.
   */
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

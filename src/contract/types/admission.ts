export type { JoinResult } from '../../model/security/join-result.js';

/** How an invitation is to be. */
export interface InviteOptions {
  /** How long it holds, in milliseconds: ten minutes by default, a day at most. A restart of who invites ends it sooner. */
  readonly ttlMs?: number | undefined;
  /** Where the new one reaches this peer. Default: `advertise`, else `host`, else the first address of this machine. */
  readonly url?: string | undefined;
}

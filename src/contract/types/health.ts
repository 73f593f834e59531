import type { BucketWarning } from '../schemas/buckets.ts';
import type { NotReady } from '../schemas/status.ts';
import type { BackupStatus, ReplacedMember, WriteError } from '../schemas/shared-reply-fields.ts';

/** Formats a write error as one line. */
export function formatWriteError({ code, message, hint }: WriteError): string {
  const line = `${code}: ${message}`;
  return hint === undefined ? line : `${line}; ${hint}`;
}

const WARNING_ERRORS: Partial<Record<BucketWarning['code'], WriteError['code']>> = {
  conflict: 'BUCKET_CONFLICT',
  unavailable: 'BUCKET_UNAVAILABLE',
};

/**
 * Returns the error that writes get because of a warning, or `undefined` if the warning does not affect them.
 */
export function toWriteError({ code: warningCode, message, hint }: BucketWarning): WriteError | undefined {
  const code = WARNING_ERRORS[warningCode];
  return code && { code, message, hint };
}

/**
 * Returns a warning about a peer's former identity. The warning includes the command that evicts this
 * identity from the cluster.
 */
export const describeReplacedMember = ({ id, name }: ReplacedMember): string =>
  `the former identity of ${name} still counts towards write quorums: ` +
  `run \`rumeur <config> removePeer --evict -- ${id}\`` +
  `, unless that is a stopped peer on another machine`;

const BACKUP_TOLERANCE_MS = 60_000;

/**
 * Whether two scheduled backups in a row are missing, with a minute of tolerance.
 * @param uptimeMs is used as the age if no backup has succeeded yet
 */
export function isBackupOverdue({ everyMs, ageMs }: BackupStatus, uptimeMs: number): boolean {
  const timeWithoutBackupMs = ageMs ?? uptimeMs;
  return timeWithoutBackupMs > 2 * everyMs + BACKUP_TOLERANCE_MS;
}

/** The checks that decide whether a peer is alive and ready. A check that passes is `undefined`. */
export interface Readiness {
  /**
   * Describes a problem that a restart would fix. Lost connections to neighbours are not reported here, and
   * neither is a full disk.
   */
  readonly replica: string | undefined;
  /** Set if the store cannot be read. */
  readonly store: string | undefined;
  /**
   * Set if the peer has not caught up since it started, if it is stopping or decommissioned, or if
   * replication is paused because the heap is full.
   */
  readonly sync: string | undefined;
  /** Why `/readyz` fails: the problem of `store` or of `sync`, with the peers that this peer waits for. */
  readonly notReady: NotReady | undefined;
}

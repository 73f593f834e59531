import type { ErrorCode } from '../../model/base/errors.js';
import type { PeerId } from '../../model/base/ids.js';

/** The error that a write would get now. `hint` says what to do. */
export interface WriteError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly hint?: string;
}

/**
 * The former identity of a peer that came back with an empty or copied data directory. Until it is evicted,
 * `acks` counts it and tombstones wait for it.
 */
export interface ReplacedMember {
  readonly id: PeerId;
  readonly name: string;
}

/** Formats a write error as one line. */
export const formatWriteError = ({ code, message, hint }: WriteError): string =>
  `${code}: ${message}${hint === undefined ? '' : `; ${hint}`}`;

/** Returns the effect of a replaced member and the command that removes it. */
export const describeReplacedMember = ({ id, name }: ReplacedMember): string =>
  `the former identity of ${name} still counts towards write quorums: ` +
  `run \`rumeur <config> removePeer --evict -- ${id}\``;

/** What is wrong with a peer, in a few words; `undefined` where nothing is. */
export interface Health {
  /** A restart would help. Neither lost neighbours nor a full disk are a reason. */
  readonly replica: string | undefined;
  /** Nothing can be read. */
  readonly store: string | undefined;
  /** The peer has not caught up since it started, or a full heap has paused replication. */
  readonly sync: string | undefined;
  /** Writes to at least one bucket would fail. */
  readonly writes: string | undefined;
}

import type { ReplacedMember, WriteError } from '../schemas/common.js';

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

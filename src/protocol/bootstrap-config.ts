import type { WriterId, PeerId } from '../model/base/ids.ts';
import {
  checked,
  inList,
  listOf,
  writerId,
  orNull,
  peer,
  record,
  uniqueList,
  text,
  uint,
  withOptional,
  MalformedMessage,
} from './codec/fields.ts';
import { MAX_RECOVERIES, MAX_VOTERS } from './limits.ts';

/** A voter of a leader bucket. It is stored as JSON, so the field names are part of the log format. */
export interface Voter {
  readonly peer: PeerId;
  /**
   * Normally the peer id. A random suffix is added if the peer's store was corrupted and may have lost its
   * record of past votes (rule "voter identity" in docs/internals/consensus.md).
   */
  readonly voterId: string;
  readonly name: string;
  readonly url: string | null;
  /** The voter id that the leader replaced with this voter. Never set in a bootstrap config. */
  readonly replaces?: string;
}

/**
 * The initial configuration of a consensus group. Two peers replicate the bucket only if their configs are
 * equal. It is stored as JSON, so the field names are part of the log format.
 */
export interface BootstrapConfig {
  /** The writer id of all writes in the bucket. It belongs to the group, not to any single peer. */
  readonly writerId: WriterId;
  /** The voters until the first configuration change. */
  readonly voters: readonly Voter[];
  /** The latest quorum recoveries, oldest first. `upTo` is the last log index that the recovery kept. */
  readonly recoveries: readonly { readonly id: string; readonly upTo: number }[];
  /** The log index that precedes the first write under this config. A recovery or a rebuild sets it. */
  readonly baseIndex?: number;
  /** A fencing token is a log index plus this number. Default: 0. */
  readonly tokenOffset?: number;
}

const voter = record<Omit<Voter, 'replaces'>>({ peer, voterId: text, name: text, url: orNull(text) });
const distinctVoters = uniqueList(voter, MAX_VOTERS, 'a voter', (listed) => listed.peer);
const voters = checked(distinctVoters, ({ length }) => {
  if (length === 0) throw new MalformedMessage('bootstrap config must have at least one voter');
});

export const bootstrapConfig = inList<BootstrapConfig>(
  withOptional(
    record<Omit<BootstrapConfig, 'baseIndex' | 'tokenOffset'>>({
      writerId,
      voters,
      recoveries: listOf(record({ id: text, upTo: uint }), MAX_RECOVERIES),
    }),
    { baseIndex: uint, tokenOffset: uint },
  ),
);

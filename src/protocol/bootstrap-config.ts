import type { OriginId, PeerId } from '../model/base/ids.js';
import {
  checked,
  inList,
  listOf,
  origin,
  orNull,
  peer,
  record,
  uniqueList,
  text,
  uint,
} from './codec/fields.js';
import { MAX_RECOVERIES, MAX_VOTERS } from './limits.js';
import { MalformedMessage } from './malformed.js';

/** Who may vote in a bucket with a leader. */
export interface Voter {
  readonly peer: PeerId;
  /** Names the memory of its votes: the peer's id, with another one behind it once a damaged store has lost them (rule 13). */
  readonly seat: string;
  readonly name: string;
  readonly url: string | null;
}

/** How a bucket with a leader began. Peers replicate it only with those that have the same. */
export interface BootstrapConfig {
  /** Of all its writes; it belongs to no peer. */
  readonly origin: OriginId;
  /** Until a write names others. */
  readonly voters: readonly Voter[];
  /** Each quorum recovery, and up to which write the history before was kept. */
  readonly renewals: readonly { readonly id: string; readonly upTo: number }[];
}

const voter = record<Voter>({ peer, seat: text, name: text, url: orNull(text) });

export const bootstrapConfig = inList(
  record<BootstrapConfig>({
    origin,
    voters: checked(
      uniqueList(voter, MAX_VOTERS, 'a voter', (one) => one.peer),
      ({ length }) => {
        if (length === 0) throw new MalformedMessage('a founding without voters');
      },
    ),
    renewals: listOf(record({ id: text, upTo: uint }), MAX_RECOVERIES),
  }),
);

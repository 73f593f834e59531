import type { PeerRef } from '../schemas/common.js';

/** A change of what a key holds, with the version and timestamp of the write that made it. */
export interface RowChange {
  readonly bucket: string;
  readonly key: string;
  /** As in `Row`; `null` when nothing is left under the key, and for changes of sets. */
  readonly value: string | null;
  readonly version: string;
  readonly timestamp: string;
  /** How many values stand side by side; only when there are several. */
  readonly siblings?: number;
  /** When the value ends, milliseconds since 1970; only where it does, or has just done so. */
  readonly expiresAt?: number;
  /** The tags of the value; only if it has any. */
  readonly tags?: readonly string[];
  /** Of sets only: which member came or went. */
  readonly member?: { readonly name: string; readonly added: boolean };
}

/** What a reader is told at a time. */
export interface FeedBatch {
  readonly rows: readonly RowChange[];
  /** Where to go on after them, at any peer. */
  readonly cursor: string;
  /** Said once when all that there was has been told, and then whenever there was nothing for a while. */
  readonly isUpToDate: boolean;
}

/** A message to whoever listens to its topic now. */
export interface TopicMessage {
  readonly topic: string;
  /** As a value is stored. */
  readonly message: string;
  /** Who has published it. */
  readonly from: PeerRef;
}

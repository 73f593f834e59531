import type { PeerRef } from '../schemas/shared-reply-fields.ts';
import type { Row } from './rows.ts';

/** A change to a key, with the version and timestamp of the write that caused it. */
export interface RowChange extends Pick<
  Row,
  'key' | 'version' | 'timestamp' | 'writtenAt' | 'siblings' | 'tags' | 'ephemeral'
> {
  readonly bucket: string;
  /** The value, as in `Row`. `null` if the key no longer has a value, and for changes to sets. */
  readonly value: string | null;
  /**
   * The expiry time of the value, in milliseconds since 1970. Also set if the value has just expired. Absent
   * if the value has no TTL.
   */
  readonly expiresAt?: number;
  /** For a set: the member that was added or removed. */
  readonly member?: { readonly name: string; readonly added: boolean };
  /**
   * Set if the key had no value at this peer before the write either. Only a resumed reader needs such a change,
   * because it may have received a value from another peer after its last cursor.
   */
  readonly wasAbsent?: true;
}

/** One batch of a change feed. */
export interface FeedBatch {
  readonly rows: readonly RowChange[];
  /** The position after these rows. The feed can resume from it at any peer. It may be partial. */
  readonly cursor: string;
  /**
   * True if this batch brings the reader up to date. While nothing changes, the feed periodically sends
   * further batches with this flag.
   */
  readonly isUpToDate: boolean;
  /**
   * Set if the batch ends inside a backlog. The feed skips replaced values, so the reader's copy is then not a state
   * that the peer has had. A batch with `isUpToDate` ends the backlog.
   */
  readonly hasMore?: boolean;
  /**
   * Set if the feed has just lost a holder, cannot read its copy, or has fallen behind. A batch with `isUpToDate`
   * follows the recovery.
   */
  readonly isInterrupted?: boolean;
  /**
   * Set if this batch brings the reader to the state of a restarted peer that has not caught up yet. Only a view
   * shows that state.
   */
  readonly isStale?: boolean;
}

/** The last part of a cursor that may point into an atomic batch. */
export const PARTIAL_MARK = 'p';

export const isPartialCursor = (cursor: string): boolean => cursor.endsWith(`~${PARTIAL_MARK}`);

/**
 * Returns the items that a reader receives for a batch: its changes, the last of which carries the position, and
 * then any marker. A `cursor` never points into an atomic batch. A view shows its entries at each `cursor`, so it
 * also gets none inside a backlog.
 */
export function toFeedItems(
  { rows, cursor, hasMore, isInterrupted, isUpToDate, isStale }: FeedBatch,
  format: (row: RowChange) => Record<string, unknown>,
  purpose?: 'cache' | 'view',
): Record<string, unknown>[] {
  const isView = purpose === 'view';
  const items = rows.map(format);
  const last = items.pop();
  const isPartial = isPartialCursor(cursor) || (isView && hasMore);
  if (last) items.push(isPartial ? { ...last, partialCursor: cursor } : { ...last, cursor });
  if (isInterrupted && purpose) items.push({ status: 'disconnected' });
  if (isUpToDate) items.push({ upToDate: true, cursor });
  else if (isStale && isView) items.push({ upToDate: true, cursor, stale: true });
  return items;
}

/** A message for the current subscribers of a topic. */
export interface TopicMessage extends Readonly<Record<string, unknown>> {
  readonly topic: string;
  /** The payload, encoded like a stored value. */
  readonly message: string;
  /** The peer that published the message. */
  readonly from: PeerRef;
}

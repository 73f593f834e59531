import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Bucket } from '../core/bucket.js';
import type { Occupancy } from '../sync/sync-fairness.js';
import type { ReconcileMode, Tally } from '../core/repair-result.js';
import type { Question, Walk } from './walk.js';
import type { Start } from '../../protocol/messages.js';

/** A comparison of one bucket with one peer, from our side: one way through all blocks, and one question. */
export interface Session extends Occupancy {
  readonly bucket: Bucket;
  readonly mode: ReconcileMode;
  /** Whether the session ends with a listing of all values with a TTL. */
  readonly listsTtlValues: boolean;
  readonly tally: Tally;
  /** Its number on the wire. */
  readonly request: number;
  /** The number of the next question. */
  n: number;
  readonly walk: Walk;
  /** What we covered when it began, and what it brought since. */
  readonly known: VersionVector;
  /** What the other side covered, and had dropped tombstones of, when it began; known from the first answer on. */
  start: Start | undefined;
  /** A tombstone within the other side's floor could not be taken. */
  isDeferred: boolean;
  /** A dot was found to be used twice, of which people were told. */
  hasTwins: boolean;
  /** The question that waits for its answer since then. */
  asked: { readonly question: Question; readonly at: number } | undefined;
}

/** One that has had its first answer. */
export type Begun = Session & { readonly start: NonNullable<Session['start']> };

export const hasBegun = (session: Session): session is Begun => session.start !== undefined;

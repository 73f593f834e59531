import { isPermanent, findByDot } from '../../model/cell.ts';
import { isSameDot } from '../../model/vector/dot.ts';
import { type Entry, isSameWrite } from '../../model/entry.ts';
import type { AnswerMessage, ListedEntry } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { Turn } from '../core/turn.ts';
import { parseAnswer } from './parse-answer.ts';
import { recordDifference } from '../core/repair-result.ts';
import { isDotQuery, findListed } from './entry-comparison.ts';
import type { StartedRepair } from './repair-session.ts';

/** How a local entry that was sent for comparison relates to a competing entry on the remote peer. */
type Relation = 'superseded' | 'content' | 'inFlight';

/**
 * Records the entries that only one of the two peers stores, without changing any data. A difference that
 * could be explained by a write in transit is counted as inconclusive instead.
 * @returns how many entries of the query the response answers, counted from the first entry
 * @throws MalformedMessage if the response does not match the entries listed in the query
 */
export function recordDifferences(
  turn: Turn,
  repair: StartedRepair,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): number {
  const { bucket, start, stats } = repair;
  const remoteVector = start.vector;
  const { competing, gone, answered } = parseAnswer(bucket, items, answer);
  const relations = new Map<ListedEntry, Relation>();
  for (const { entry, items: against } of competing) {
    for (const item of against) {
      if (!isDotQuery(item)) relations.set(item, classify(bucket, entry, item));
      else if (isSameDot(entry, item)) recordMissing(turn, repair, entry);
    }
  }
  const coversRemote = remoteVector.within(bucket.vector);
  for (const item of new Set([...relations.keys(), ...gone])) {
    if (isDotQuery(item) || !remoteVector.covers(item)) continue;
    // The local entry may have been replaced since it was listed.
    if (!findListed(turn.get(bucket, item.key), item)) continue;
    // The result is inconclusive if the remote peer sent no competing entry but has writes that the local
    // peer lacks. One of those writes may be a delete whose tombstone has been garbage-collected.
    const withoutCompetitor = coversRemote ? 'absent' : 'inFlight';
    const relation = relations.get(item) ?? withoutCompetitor;
    if (relation === 'inFlight') stats.inconclusive++;
    else recordDifference(stats, item, relation);
  }
  return answered;
}

function classify(bucket: BucketState, competing: Entry, item: ListedEntry): Relation {
  if (isSameDot(competing, item)) return 'content';
  return bucket.vector.covers(competing) ? 'superseded' : 'inFlight';
}

/**
 * Records a difference for an entry that the remote peer stores. The local version vector includes the entry,
 * but the local store does not hold it as a permanent value.
 */
function recordMissing(turn: Turn, { bucket, start, stats }: StartedRepair, entry: Entry): void {
  if (!isPermanent(entry)) return;
  const cell = turn.get(bucket, entry.key);
  const sameDot = findByDot(cell, entry);
  if (sameDot) {
    if (!isSameWrite(sameDot, entry)) recordDifference(stats, entry, 'content');
    return;
  }
  // The difference is inconclusive if the entry was replaced locally by a write that the remote peer has not
  // received yet. If this peer stores nothing for the key, the replacing write may be a delete whose
  // tombstone has been garbage-collected.
  const remoteHasLocalWrites =
    cell.length > 0 ? cell.every((own) => start.vector.covers(own)) : bucket.vector.within(start.vector);
  if (remoteHasLocalWrites) recordDifference(stats, entry, 'missing');
  else stats.inconclusive++;
}

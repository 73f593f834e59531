import { isLive, findByDot } from '../../model/cell.js';
import { isSameDot } from '../../model/vector/dot.js';
import { type Entry, isSameWrite } from '../../model/entry.js';
import type { AnswerMessage, ListedEntry } from '../../protocol/messages.js';
import type { BucketState } from '../core/bucket-state.js';
import type { Turn } from '../core/turn-context.js';
import { parseAnswer } from './parse-answer.js';
import { recordDifference } from '../core/repair-result.js';
import { isDotQuery, findListed } from './supersession.js';
import type { StartedSession } from './session.js';

/** How a listed entry and the rivals that came against it fit together. */
type Relation = 'superseded' | 'content' | 'underWay';

/**
 * Notes what an answer shows to stand on one side only, and changes nothing. What a write explains that only one side
 * covers yet is no difference: that write is on its way.
 * @returns how many of the listed entries, from the first, were answered
 * @throws MalformedMessage when it is no answer to this listing
 */
export function recordDifferences(
  turn: Turn,
  session: StartedSession,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): number {
  const { bucket, start, stats } = session;
  const theirs = start.vector;
  const { competing, gone, answered } = parseAnswer(bucket, items, answer);
  const relations = new Map<ListedEntry, Relation>();
  for (const { entry, items: against } of competing) {
    for (const item of against) {
      if (!isDotQuery(item)) relations.set(item, classify(bucket, entry, item));
      else if (isSameDot(entry, item)) recordMissing(turn, session, entry);
    }
  }
  const isSure = theirs.within(bucket.vector);
  for (const item of new Set([...relations.keys(), ...gone])) {
    if (isDotQuery(item) || !theirs.covers(item)) continue;
    // It may have been replaced here since it was listed.
    if (!findListed(turn.get(bucket, item.key), item)) continue;
    // Without a rival, a tombstone that we have not seen yet may have been dropped there.
    const relation = relations.get(item) ?? (isSure ? 'absent' : 'underWay');
    if (relation === 'underWay') stats.inconclusive++;
    else recordDifference(stats, item, relation);
  }
  return answered;
}

function classify(bucket: BucketState, competing: Entry, item: ListedEntry): Relation {
  if (isSameDot(competing, item)) return 'content';
  return bucket.vector.covers(competing) ? 'superseded' : 'underWay';
}

/** An entry of the other side under a dot that has no live entry here, although it is covered. */
function recordMissing(turn: Turn, { bucket, start, stats }: StartedSession, entry: Entry): void {
  if (!isLive(entry)) return;
  const cell = turn.get(bucket, entry.key);
  const sameDot = findByDot(cell, entry);
  if (sameDot && isSameWrite(sameDot, entry)) return;
  // What replaced it here may be news there, be it a tombstone that is gone already.
  const isInFlight =
    cell.length > 0 ? cell.some((own) => !start.vector.covers(own)) : !bucket.vector.within(start.vector);
  if (!sameDot && isInFlight) stats.inconclusive++;
  else recordDifference(stats, entry, sameDot ? 'content' : 'missing');
}

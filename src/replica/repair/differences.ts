import { isLive, standing } from '../../model/cell.js';
import { isSameDot } from '../../model/vector/dot.js';
import { type Entry, isSameWrite } from '../../model/entry.js';
import type { Answer, ListedEntry } from '../../protocol/messages.js';
import type { Bucket } from '../core/bucket.js';
import type { Turn } from '../core/turn.js';
import { readAnswer } from './response.js';
import { noteDifference } from '../core/repair-result.js';
import { isInquiry, listedIn } from './supersession.js';
import type { Begun } from './session.js';

/** How a listed entry and the rivals that came against it fit together. */
type Relation = 'superseded' | 'content' | 'underWay';

/**
 * Notes what an answer shows to stand on one side only, and changes nothing. What a write explains that only one side
 * covers yet is no difference: that write is on its way.
 * @returns how many of the listed entries, from the first, were answered
 * @throws MalformedMessage when it is no answer to this listing
 */
export function noteDifferences(
  turn: Turn,
  session: Begun,
  items: readonly ListedEntry[],
  answer: Answer,
): number {
  const { bucket, start, tally } = session;
  const theirs = start.vector;
  const { rivals, gone, answered } = readAnswer(bucket, items, answer);
  const relations = new Map<ListedEntry, Relation>();
  for (const { entry, items: against } of rivals) {
    for (const item of against) {
      if (!isInquiry(item)) relations.set(item, relationOf(bucket, entry, item));
      else if (isSameDot(entry, item)) noteMissing(turn, session, entry);
    }
  }
  const isSure = theirs.within(bucket.vector);
  for (const item of new Set([...relations.keys(), ...gone])) {
    if (isInquiry(item) || !theirs.covers(item)) continue;
    // It may have been replaced here since it was listed.
    if (!listedIn(turn.get(bucket, item.key), item)) continue;
    // Without a rival, a tombstone that we have not seen yet may have been dropped there.
    const relation = relations.get(item) ?? (isSure ? 'absent' : 'underWay');
    if (relation === 'underWay') tally.inconclusive++;
    else noteDifference(tally, item, relation);
  }
  return answered;
}

function relationOf(bucket: Bucket, rival: Entry, item: ListedEntry): Relation {
  if (isSameDot(rival, item)) return 'content';
  return bucket.vector.covers(rival) ? 'superseded' : 'underWay';
}

/** An entry of the other side under a dot that has no live entry here, although it is covered. */
function noteMissing(turn: Turn, { bucket, start, tally }: Begun, entry: Entry): void {
  if (!isLive(entry)) return;
  const cell = turn.get(bucket, entry.key);
  const twin = standing(cell, entry);
  if (twin && isSameWrite(twin, entry)) return;
  // What replaced it here may be news there, be it a tombstone that is gone already.
  const isNews =
    cell.length > 0 ? cell.some((own) => !start.vector.covers(own)) : !bucket.vector.within(start.vector);
  if (!twin && isNews) tally.inconclusive++;
  else noteDifference(tally, entry, twin ? 'content' : 'missing');
}

import { getOrCreate } from '../../model/base/collections.ts';
import { dotToText, isSameDot } from '../../model/vector/dot.ts';
import type { Entry } from '../../model/entry.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { checkBucket } from '../../protocol/frame/validate.ts';
import { collectEntries } from '../../protocol/frame/frame-builder.ts';
import type { AnswerMessage, ListedEntry } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { supersedes } from './entry-comparison.ts';

/**
 * An entry received from the remote peer, together with the local entries that it competes with. A local
 * entry from the query competes with the remote entry if the remote entry supersedes it, or if both have the
 * same dot (write id).
 */
interface CompetingEntry {
  readonly entry: Entry;
  readonly items: readonly ListedEntry[];
}

/** A response that has been validated against the entries listed in the query. */
export interface ParsedAnswer {
  readonly competing: readonly CompetingEntry[];
  /**
   * The entries in the query that the remote peer has seen, according to its version vector, but does not
   * store.
   */
  readonly gone: readonly ListedEntry[];
  /** How many entries of the query the response answers, counted from the first entry. */
  readonly answered: number;
}

/** @throws MalformedMessage if the response does not match the entries listed in the query */
export function parseAnswer(
  bucket: BucketState,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): ParsedAnswer {
  const { answered } = answer;
  if (answered < 1 || answered > items.length) {
    throw new MalformedMessage('repair response does not match the listing');
  }
  checkBucket(answer.frames, bucket.name);
  const competing = matchEntries(bucket, items, answer);
  const gone = answer.drop.map((index) => {
    const item = items[index];
    if (!item) throw new MalformedMessage('repair response names an entry that was not listed');
    if (index >= answered) {
      throw new MalformedMessage('repair response names an entry beyond its answered count');
    }
    return item;
  });
  return { competing, gone, answered };
}

function matchEntries(
  bucket: BucketState,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): CompetingEntry[] {
  const indexesByKey = new Map<string, number[]>();
  const indexesByDot = new Map<string, number[]>();
  for (const [index, item] of items.entries()) {
    getOrCreate(indexesByKey, item.key, () => []).push(index);
    getOrCreate(indexesByDot, dotToText(item), () => []).push(index);
  }
  return collectEntries(answer.frames).map((entry) => {
    const sameKey = indexesByKey.get(entry.key) ?? [];
    const sameDot = indexesByDot.get(dotToText(entry)) ?? [];
    const candidates = new Set([...sameKey, ...sameDot]);
    const competingIndexes = [...candidates]
      .sort((a, b) => a - b)
      .filter((index) => competesWith(bucket, entry, items[index] as ListedEntry));
    // The entry must compete with at least one of the answered items.
    const [firstIndex] = competingIndexes;
    if (firstIndex === undefined || firstIndex >= answer.answered) {
      throw new MalformedMessage('repair response contains an unrequested entry');
    }
    return { entry, items: competingIndexes.map((at) => items[at] as ListedEntry) };
  });
}

const competesWith = (bucket: BucketState, entry: Entry, item: ListedEntry): boolean =>
  isSameDot(entry, item) || supersedes(bucket.policy, entry, item);

import { getOrCreate } from '../../model/base/collections.js';
import { dotToText, isSameDot } from '../../model/vector/dot.js';
import type { Entry } from '../../model/entry.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import { checkBucket } from '../../protocol/frame/validate.js';
import { collectEntries } from '../../protocol/frame/frame-builder.js';
import type { AnswerMessage, ListedEntry } from '../../protocol/messages.js';
import type { BucketState } from '../core/bucket-state.js';
import { supersedes } from './supersession.js';

/** An entry of an answer, with the listed entries of ours that it stands against. */
export interface CompetingEntry {
  readonly entry: Entry;
  readonly items: readonly ListedEntry[];
}

/** The answer to a listing, checked against it. */
export interface ParsedAnswer {
  readonly competing: readonly CompetingEntry[];
  /** The listed entries that the other side covers and does not hold. */
  readonly gone: readonly ListedEntry[];
  /** How many of the listed entries, from the first, were answered. */
  readonly answered: number;
}

/** @throws MalformedMessage when it is no answer to this listing */
export function parseAnswer(
  bucket: BucketState,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): ParsedAnswer {
  const { answered } = answer;
  if (answered < 1 || answered > items.length) throw new MalformedMessage('an answer to another listing');
  checkBucket(answer.frames, bucket.name);
  const competing = matchEntries(bucket, items, answer);
  const gone = answer.drop.map((index) => {
    const item = items[index];
    if (!item) throw new MalformedMessage('an answer about an entry that was not listed');
    if (index >= answered) throw new MalformedMessage('an answer about more than it says');
    return item;
  });
  return { competing, gone, answered };
}

function matchEntries(
  bucket: BucketState,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): CompetingEntry[] {
  const indexes = new Map<string, number[]>();
  for (const [index, item] of items.entries())
    for (const name of [`key ${item.key}`, `dot ${dotToText(item)}`])
      getOrCreate(indexes, name, () => []).push(index);
  return collectEntries(answer.frames).map((entry) => {
    const near = [
      ...(indexes.get(`key ${entry.key}`) ?? []),
      ...(indexes.get(`dot ${dotToText(entry)}`) ?? []),
    ];
    const against = [...new Set(near)]
      .sort((a, b) => a - b)
      .filter((index) => competesWith(bucket, entry, items[index] as ListedEntry));
    const [index] = against;
    if (index === undefined || index >= answer.answered)
      throw new MalformedMessage('an entry that nothing was asked about');
    return { entry, items: against.map((at) => items[at] as ListedEntry) };
  });
}

const competesWith = (bucket: BucketState, entry: Entry, item: ListedEntry): boolean =>
  isSameDot(entry, item) || supersedes(bucket.policy, entry, item);

import type { StreamItem } from '../../contract/invoker.ts';

/**
 * The approximate size at which an event of a feed is full, in characters. A browser sees progress only between two
 * events, so even a slow link must deliver one before the client takes the silence for a frozen peer.
 */
const MAX_EVENT_CHARACTERS = 2 ** 13;
/** The approximate size of the other fields of a change. */
const CHANGE_CHARACTERS = 128;

/** Divides a page of a feed into the events of a library client. A larger change gets an event of its own. */
export function splitItems(items: readonly StreamItem[]): StreamItem[][] {
  const events: StreamItem[][] = [];
  let event: StreamItem[] = [];
  let characters = Infinity;
  for (const item of items) {
    const size = measureItem(item);
    if (characters + size > MAX_EVENT_CHARACTERS) {
      event = [];
      events.push(event);
      characters = 0;
    }
    event.push(item);
    characters += size;
  }
  return events;
}

interface ChangeTexts {
  readonly key?: string;
  readonly value?: string;
  readonly member?: string;
  readonly tags?: readonly string[];
}

function measureItem({ key = '', value = '', member = '', tags = [] }: ChangeTexts): number {
  return [key, value, member, ...tags].reduce((total, { length }) => total + length, CHANGE_CHARACTERS);
}

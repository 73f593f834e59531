import type { RowChange } from '../../contract/types/watch-and-topic-events.js';

/**
 * The approximate size at which an event of a feed is full, in characters. A browser sees progress only between two
 * events, so even a slow link must deliver one before the client takes the silence for a frozen peer.
 */
const MAX_EVENT_CHARACTERS = 2 ** 13;
/** The approximate size of the other fields of a change. */
const CHANGE_CHARACTERS = 128;

/** Divides a page of a feed into the events of a library client. A larger change gets an event of its own. */
export function splitRows(rows: readonly RowChange[]): RowChange[][] {
  const events: RowChange[][] = [];
  let event: RowChange[] = [];
  let characters = Infinity;
  for (const row of rows) {
    const size = measureRow(row);
    if (characters + size > MAX_EVENT_CHARACTERS) {
      event = [];
      events.push(event);
      characters = 0;
    }
    event.push(row);
    characters += size;
  }
  return events;
}

function measureRow({ key, value, member, tags }: RowChange): number {
  const texts = [key, value ?? '', member?.name ?? '', ...(tags ?? [])];
  return texts.reduce((total, { length }) => total + length, CHANGE_CHARACTERS);
}

import { getOrMake } from '../../model/base/get-or-make.js';
import { type Cell, standing } from '../../model/cell.js';
import { dotToText } from '../../model/vector/dot.js';
import { type Entry, isSameWrite } from '../../model/entry.js';
import { roughSize } from '../../protocol/rough-size.js';
import type { ListedEntry } from '../../protocol/messages.js';
import type { Bucket } from '../core/bucket.js';
import type { View } from '../core/store-view.js';
import { ANSWER_BYTES, JUDGED_BYTES } from './limits.js';
import { listedIn, mayBeBuried, replacesLive, supersedes } from './supersession.js';

/** What looking through a cell costs for each entry, in bytes read: the same one may be asked about again and again. */
const LOOK_BYTES = 256;

/** Reads the cells that one listing is about, each once, and counts what that takes. */
class CellReader {
  readonly #view: View;
  readonly #bucket: Bucket;
  readonly #cells = new Map<string, Cell>();
  bytes = 0;

  constructor(view: View, bucket: Bucket) {
    this.#view = view;
    this.#bucket = bucket;
  }

  get(key: string): Cell {
    const cell = getOrMake(this.#cells, key, () => {
      const read = this.#view.get(this.#bucket.name, key);
      for (const entry of read) this.bytes += roughSize(entry);
      return read;
    });
    this.bytes += cell.length * LOOK_BYTES;
    return cell;
  }
}

/** What an answer says, and what it cost to find out. */
export interface Judgement {
  /** Places in the listing. */
  readonly drop: readonly number[];
  readonly entries: readonly Entry[];
  /** How many of the listed entries, from the first, this is about; at least one. */
  readonly answered: number;
  /** Rough bytes that were read and looked through. */
  readonly bytes: number;
}

/**
 * What we have to say of another peer's listing, all of one turn, in which nothing was written yet (rule 13). Of as much
 * of it as may be read and sent in one turn: the rest is to be listed again.
 */
export function judge(view: View, bucket: Bucket, items: readonly ListedEntry[]): Judgement {
  const cells = new CellReader(view, bucket);
  const drop: number[] = [];
  const entries = new Map<string, Entry>();
  const listed = new Map(items.map((item) => [dotToText(item), item]));
  let sent = 0;
  let answered = 0;
  for (const [place, item] of items.entries()) {
    answered = place + 1;
    const { isGone, rivals } = verdictOn(view, cells, bucket, item);
    if (isGone) drop.push(place);
    for (const rival of rivals) {
      const dot = dotToText(rival);
      if (entries.has(dot) || isAsListed(rival, listed.get(dot))) continue;
      entries.set(dot, rival);
      sent += roughSize(rival);
      // In the midst of a large cell, too: the rest of it comes by a delta.
      if (sent >= ANSWER_BYTES) break;
    }
    if (sent >= ANSWER_BYTES || cells.bytes >= JUDGED_BYTES) break;
  }
  return { drop, entries: [...entries.values()], answered, bytes: cells.bytes };
}

interface Verdict {
  /** We cover it, and hold neither it nor another content of its dot. */
  readonly isGone: boolean;
  /** What stands here against it. */
  readonly rivals: readonly Entry[];
}

const NOTHING_TO_SAY: Verdict = { isGone: false, rivals: [] };

function verdictOn(view: View, cells: CellReader, bucket: Bucket, item: ListedEntry): Verdict {
  const cell = cells.get(item.key);
  // News comes by a delta.
  if (listedIn(cell, item) || !bucket.vector.covers(item)) return NOTHING_TO_SAY;
  const twin = standing(cell, item) ?? twinElsewhere(view, cells, bucket, item);
  if (twin) return { isGone: false, rivals: [twin] };
  const rivals = cell.filter((entry) => supersedes(bucket.policy, entry, item));
  // It is we who have missed it, and get it by listing what it replaces.
  const isMissed = !mayBeBuried(bucket, item) && replacesLive(bucket.policy, cell, item);
  if (rivals.length === 0 && isMissed) return NOTHING_TO_SAY;
  // Also with rivals: the policy may tell, with its context, that they leave it standing.
  return { isGone: true, rivals };
}

/** The asker has it: by itself it says that it stands beside what it might supersede. */
const isAsListed = (entry: Entry, item: ListedEntry | undefined): boolean =>
  item !== undefined && isSameWrite(entry, item);

/** The same dot under another key: it was used twice. */
function twinElsewhere(view: View, cells: CellReader, bucket: Bucket, item: ListedEntry): Entry | undefined {
  for (const row of view.dots(bucket.name, item.origin, item.seq, item.seq, 'rising'))
    return standing(cells.get(row.key), item);
  return undefined;
}

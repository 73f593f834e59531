import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError } from '../../data/base/errors.js';
import { getOrMake } from '../../data/base/get-or-make.js';
import type { BucketName } from '../../data/base/ids.js';
import type { Cell } from '../../data/cell.js';
import { dotToText } from '../../data/dot.js';
import { type Clock, hasValue, shownIn } from '../../data/mortal.js';
import { type Stamp, stampAt } from '../../data/stamp.js';
import type { Change } from '../../replica/step.js';
import type { View } from '../../replica/view.js';
import { ByPrefix } from '../by-prefix.js';
import { type Invalid, matcherOf, prefixIn } from '../pattern.js';
import type { DataService, WriteOp, WriteResult } from '../service.js';
import { TagIndex } from './tag-index.js';

/** Keys that are deleted in one commit. */
const KEYS_A_COMMIT = 1_000;
/** So long after an invalidation what others wrote before it may still come, milliseconds. */
const LATE_MS = 60_000;

interface Rule {
  readonly bucket: BucketName;
  /** The mark of the tag that is meant, else what the keys begin with. */
  readonly prefix: string;
  readonly isMeant: (cell: Cell) => boolean;
  /** Writes up to this are meant. */
  readonly upTo: Stamp;
  /** By the monotonic clock. */
  readonly until: number;
}

/** Where values are looked up, and deleted. */
export interface Place {
  readonly now: Clock;
  view(): View;
  /** Resolves when the writes so far can be read; `undefined` where none is on its way. */
  handled(): Promise<void> | undefined;
  readonly scan: DataService['scan'];
  write(bucket: string, ops: readonly WriteOp[]): Promise<WriteResult[]>;
}

/**
 * Deletes what is invalid: what this peer has at once, and what others wrote before and is still on its way here when it comes.
 */
export class Invalidations {
  readonly #place: Place;
  readonly #indexes = new Map<BucketName, { readonly index: TagIndex; readonly loaded: Promise<void> }>();
  readonly #rules = new Map<BucketName, ByPrefix<Rule>>();
  /** The same, the oldest first. */
  readonly #inTurn = new Set<Rule>();

  constructor(place: Place) {
    this.#place = place;
  }

  /**
   * @param mayComeLate whether earlier writes may be on their way; of a leader none is, and its stamps are no times
   * @returns how many values. @throws `ARGUMENT_INVALID` when nothing is named, as a variable may be empty
   */
  async invalidate(bucket: BucketName, invalid: Invalid, mayComeLate: boolean): Promise<number> {
    const { tag, prefix, pattern } = invalid;
    if ((tag ?? prefix ?? pattern) === undefined)
      throw new RumeurError('ARGUMENT_INVALID', 'invalidate needs a tag, a prefix or a pattern', {
        hint: 'the pattern * is all keys of the bucket',
      });
    const isMeant = meaningOf(invalid);
    const mark = tag;
    if (mayComeLate)
      this.#add({
        bucket,
        prefix: mark ?? prefixIn(invalid),
        isMeant,
        upTo: stampAt(this.#place.now(), 0xffff),
        until: performance.now() + LATE_MS,
      });
    let count = 0;
    for await (const keys of mark === undefined
      ? this.#keysIn(bucket, invalid)
      : this.#keysWith(bucket, mark))
      count += await this.#delete(bucket, keys, isMeant);
    return count;
  }

  #add(rule: Rule): void {
    getOrMake(this.#rules, rule.bucket, () => new ByPrefix<Rule>()).add(rule);
    this.#inTurn.add(rule);
    this.#dropOld();
  }

  #dropOld(): void {
    const now = performance.now();
    for (const rule of this.#inTurn) {
      if (rule.until > now) return;
      this.#inTurn.delete(rule);
      this.#rules.get(rule.bucket)?.delete(rule);
    }
  }

  async #delete(bucket: BucketName, keys: readonly string[], isMeant: Rule['isMeant']): Promise<number> {
    await this.#caughtUp();
    const [view, { now }] = [this.#place.view(), this.#place];
    const there = keys.filter((key) => {
      const shown = shownIn(view.get(bucket, key), now);
      return shown.length > 0 && isMeant(shown);
    });
    if (there.length === 0) return 0;
    const results = await this.#place.write(
      bucket,
      there.map((key) => ({ key, value: null })),
    );
    return results.filter(({ found }) => found).length;
  }

  /** From here on until the end of this turn all that was written is seen, and what is written later comes later. */
  async #caughtUp(): Promise<void> {
    for (let handled = this.#place.handled(); handled; handled = this.#place.handled()) await handled;
  }

  async *#keysIn(bucket: BucketName, invalid: Invalid): AsyncGenerator<string[]> {
    const range = { prefix: prefixIn(invalid) };
    for (let after: string | undefined, more = true; more; more = after !== undefined) {
      const from = after === undefined ? range : { ...range, after };
      const page = await this.#place.scan(bucket, { ...from, limit: KEYS_A_COMMIT, keysOnly: true });
      yield page.rows.map(({ key }) => key);
      ({ after } = page);
      await nextTurn();
    }
  }

  async *#keysWith(bucket: BucketName, mark: string): AsyncGenerator<string[]> {
    const index = await this.#indexOf(bucket);
    await this.#caughtUp();
    const keys = index.keysWith(mark);
    for (let i = 0; i < keys.length; i += KEYS_A_COMMIT) {
      const some = keys.slice(i, i + KEYS_A_COMMIT);
      yield some;
      // By now most are deleted; where that has failed it is tried again.
      const view = this.#place.view();
      for (const key of some) if (!hasMark(view.get(bucket, key), mark)) index.forget(mark, key);
    }
  }

  async #indexOf(bucket: BucketName): Promise<TagIndex> {
    let known = this.#indexes.get(bucket);
    if (known?.index.isStale !== false) {
      const index = new TagIndex();
      known = { index, loaded: index.load(() => this.#place.view(), bucket) };
      this.#indexes.set(bucket, known);
    }
    try {
      await known.loaded;
    } catch (error) {
      this.#indexes.delete(bucket);
      throw error;
    }
    return known.index;
  }

  /** Called after each commit. */
  changed({ bucket, entry, cell, from }: Change): void {
    this.#indexes.get(bucket)?.index.note(cell);
    if (!from || this.#inTurn.size === 0 || !cell.some(hasValue)) return;
    this.#dropOld();
    const isLate = ({ upTo, isMeant }: Rule): boolean => entry.stamp <= upTo && isMeant(cell);
    const rules = this.#rules.get(bucket);
    const names = [entry.key, ...(cell.at(-1)?.meta?.tags ?? [])];
    if (!rules || !names.some((name) => [...rules.of(name)].some(isLate))) return;
    const op = { key: entry.key, value: null, ifDot: dotToText(entry) };
    // Whoever has replaced it meanwhile is right; and a peer that cannot write says so to everybody.
    this.#place.write(bucket, [op]).catch(() => undefined);
  }
}

function meaningOf({ tag, prefix = '', pattern = '*' }: Invalid): Rule['isMeant'] {
  const [mark, matches] = [tag, matcherOf(pattern)];
  return (cell) => {
    const entry = cell.at(-1);
    if (!entry?.key.startsWith(prefix) || !matches(entry.key)) return false;
    return mark === undefined || hasMark(cell, mark);
  };
}

const hasMark = (cell: Cell, mark: string): boolean => cell.at(-1)?.meta?.tags?.includes(mark) === true;

/**
 * What a device stores. Tabs of two releases may share it, so these shapes may only gain optional fields. Any other
 * change needs a new `FORMAT_VERSION` in `store.ts`.
 */
import { isEqual } from './json.ts';
import type { RejectedWrite } from './types.ts';

/** What an edit of a value must repeat, because a write replaces it too. */
export interface RowOptions {
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
}

/** A value that the peers have confirmed. */
export interface Row {
  readonly value: unknown;
  readonly version: string;
  /** Absent if they are unknown, as in a row that release 0.1.0 has stored. */
  readonly options?: RowOptions;
}

/** The rows whose keys share a hash. A page is replaced, and never changed. */
export type Page = ReadonlyMap<string, Row>;
export type Pages = ReadonlyMap<number, Page>;

export const WHOLE = null;
/** The name of a top-level field, or the whole value. */
export type Part = string | typeof WHOLE;

export interface Change {
  readonly key: string;
  /** The value that the author saw. `undefined` means absent, also for `value`. */
  readonly base: unknown;
  readonly value: unknown;
  /** The parts of `base` that the author has not seen at the peers, even if the peers have an equal value. */
  readonly unseen?: readonly Part[];
}

export type RejectionCode = RejectedWrite['code'];

export interface Write {
  readonly id: string;
  readonly changes: readonly Change[];
}

export interface StoredWrite extends Write {
  /** The position in the queue. */
  readonly seq: number;
  /** Present if the write was rejected. */
  readonly code?: RejectionCode;
}

export interface Meta {
  /** The position in the feed that the rows reflect. Absent until the first download is complete. */
  readonly cursor?: string;
  /** Names the receipt of this browser profile. Absent until the first write. */
  readonly device?: string;
  /** The `seq` of the latest write. */
  readonly lastSeq?: number;
  /** The subject or the name of the owner's token. Absent until the copy has synced with a token. */
  readonly user?: string;
}

export interface State {
  readonly pages: Pages;
  /** The pending and the rejected writes by id, oldest first. */
  readonly writes: ReadonlyMap<string, StoredWrite>;
  readonly meta: Meta;
}

/** One atomic change of the state. */
export interface Edit {
  readonly pages?: Pages;
  readonly writes?: readonly StoredWrite[];
  readonly deletedWrites?: readonly string[];
  readonly meta?: Meta;
}

/** IndexedDB spends far more CPU on each record than on each byte, so a record holds many rows. */
const PAGE_COUNT = 128;
/** The multiplier of Java's `String.hashCode`. */
const HASH_MULTIPLIER = 31;

function getPageNumber(key: string): number {
  let hash = 0;
  for (let i = 0; i < key.length; i++) hash = (Math.imul(hash, HASH_MULTIPLIER) + key.charCodeAt(i)) >>> 0;
  return hash % PAGE_COUNT;
}

export const getRow = (pages: Pages, key: string): Row | undefined => pages.get(getPageNumber(key))?.get(key);

export const listKeys = (pages: Pages): string[] => [...pages.values()].flatMap((page) => [...page.keys()]);

/** Returns a new page for each one that the rows change. A row that is `undefined` is deleted. */
export function buildPages(pages: Pages, rows: Iterable<readonly [string, Row | undefined]>): Pages {
  const changed = new Map<number, Map<string, Row>>();
  for (const [key, row] of rows) {
    const number = getPageNumber(key);
    // A bucket that has lost its history may use a version again.
    if (isEqual(pages.get(number)?.get(key), row)) continue;
    const page = changed.get(number) ?? new Map(pages.get(number));
    changed.set(number, page);
    if (row) page.set(key, row);
    else page.delete(key);
  }
  return changed;
}

export const toRowOptions = ({ expiresAt, tags }: RowOptions): RowOptions => ({
  ...(expiresAt !== undefined && { expiresAt }),
  ...(tags && { tags }),
});

/** Returns one edit with the effect of both. */
export function combineEdits(first: Edit, second: Edit): Edit {
  const writes = new Map(
    [...(first.writes ?? []), ...(second.writes ?? [])].map((write) => [write.id, write]),
  );
  for (const id of second.deletedWrites ?? []) writes.delete(id);
  return {
    pages: new Map([...(first.pages ?? []), ...(second.pages ?? [])]),
    writes: [...writes.values()],
    deletedWrites: [...(first.deletedWrites ?? []), ...(second.deletedWrites ?? [])],
    meta: { ...first.meta, ...second.meta },
  };
}

export const listPending = ({ writes }: State): StoredWrite[] =>
  [...writes.values()].filter(({ code }) => code === undefined);

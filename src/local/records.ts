/** What a device stores. A change of these shapes needs a new `FORMAT_VERSION` in `store.ts`. */
import type { RejectedWrite } from './types.js';

/** A value that the peers have confirmed. */
export interface Row {
  readonly value: unknown;
  readonly version: string;
}

/** The rows whose keys share a hash. A page is replaced, and never changed. */
export type Page = ReadonlyMap<string, Row>;
export type Pages = ReadonlyMap<number, Page>;

export interface Change {
  readonly key: string;
  /** The value that the author saw. `undefined` means absent, also for `value`. */
  readonly base: unknown;
  readonly value: unknown;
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
    if (pages.get(number)?.get(key)?.version === row?.version) continue;
    const page = changed.get(number) ?? new Map(pages.get(number));
    changed.set(number, page);
    if (row) page.set(key, row);
    else page.delete(key);
  }
  return changed;
}

export const listPending = ({ writes }: State): StoredWrite[] =>
  [...writes.values()].filter(({ code }) => code === undefined);

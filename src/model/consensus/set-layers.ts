/*
 * A set in a leader bucket is an array of strings. A change of a large set is stored as a *layer*: a further entry of
 * its key, with only the added and removed members. See "Large sets" in docs/internals/consensus.md.
 */
import type { BatchRange } from '../atomic-batch.ts';
import { compareUtf8 } from '../base/compare-utf8.ts';
import { RumeurError } from '../base/errors.ts';
import type { WriterId } from '../base/ids.ts';
import { tryParseJson } from '../base/is-json.ts';
import { findClosingQuote } from '../base/json-text.ts';
import type { Cell } from '../cell.ts';
import { compareEntries, type Entry } from '../entry.ts';
import type { EntryMeta, SetLayer } from '../entry-metadata.ts';
import type { Stamp } from '../timestamp.ts';

/** The key that a leader writes with the first layer of its bucket. Release 0.1.0 would take a layer for a value. */
export const LAYERS_KEY = '\u0000set-layers';
/** A parsed set takes far more of the heap than its text. */
const MAX_LEADER_SET_MEMBERS = 250_000;

/** Whether an entry puts each of its members into the set, or takes it out. */
export type Memberships = ReadonlyMap<string, boolean>;

/** A write replaces the earlier writes of its key. A layer keeps the entry that it lies on, and those below. */
export function supersedesInLog(later: Entry, earlier: Entry): boolean {
  if (compareEntries(later, earlier) <= 0) return false;
  const [below = 0] = later.meta?.layer ?? [];
  return earlier.seq > below;
}

/** An array with its layers, as readers see it. It has the version of the top layer, and merges only on demand. */
export class LayeredSet implements Entry {
  readonly key: string;
  readonly writerId: WriterId;
  readonly seq: number;
  readonly stamp: Stamp;
  readonly check: number;
  readonly meta: EntryMeta;
  readonly batch: BatchRange | undefined;
  readonly valueBytes: number;
  /** The array, and then its layers. */
  readonly entries: Cell;
  #value: string | undefined;

  constructor(entries: Cell) {
    const top = entries.at(-1) as Entry;
    const { layer, ...meta } = top.meta ?? {};
    const [, , bytes] = layer as SetLayer;
    this.key = top.key;
    this.writerId = top.writerId;
    this.seq = top.seq;
    this.stamp = top.stamp;
    this.check = top.check;
    this.meta = meta;
    this.batch = top.batch;
    this.valueBytes = bytes;
    this.entries = entries;
  }

  get value(): string {
    this.#value ??= JSON.stringify(listMembers(this));
    return this.#value;
  }
}

/**
 * Implements `Policy.resolve`, and leaves the cells of other policies as they are. While a peer catches up, a layer can
 * arrive before the entry below it. The result is then the top layer itself, which `isBareLayer` detects.
 */
export function resolveLayers(cell: Cell): Cell {
  if (cell.length < 2) return cell;
  const top = cell.at(-1) as Entry;
  if (!isBareLayer(top)) return cell;
  const isComplete = cell.every((entry, i) => entry.meta?.layer?.[0] === cell[i - 1]?.seq);
  return [isComplete ? new LayeredSet(cell) : top];
}

export const isBareLayer = (entry: Entry): boolean => entry.meta?.layer !== undefined;

/** Returns the stored entries behind a resolved one. */
export const listStoredEntries = (set: Entry): Cell => (set instanceof LayeredSet ? set.entries : [set]);

/** Returns the members of a resolved entry in byte order. @throws the errors of `parseArray` */
export function listMembers(set: Entry): string[] {
  const [array, ...layers] = listStoredEntries(set) as [Entry, ...Entry[]];
  const changes = new Map(layers.flatMap((layer) => [...parseLayer(layer)]));
  const kept = parseArray(array).filter((member) => !changes.has(member));
  // A client may have written the array itself, in any order and with duplicates.
  const sorted = kept.concat(selectMembers(changes, true)).sort(compareUtf8);
  return sorted.filter((member, i) => member !== sorted[i - 1]);
}

/** Parses a stored entry. @throws the errors of `parseArray` */
export function parseMemberships(entry: Entry): Memberships {
  if (isBareLayer(entry)) return parseLayer(entry);
  return new Map(parseArray(entry).map((member) => [member, true]));
}

const selectMembers = (memberships: Memberships, areIn: boolean): string[] =>
  [...memberships.keys()].filter((member) => memberships.get(member) === areIn);

export const formatArray = (memberships: Memberships): string =>
  JSON.stringify(selectMembers(memberships, true).sort(compareUtf8));

export const formatLayer = (memberships: Memberships): string =>
  JSON.stringify({ added: selectMembers(memberships, true), removed: selectMembers(memberships, false) });

function parseLayer({ value }: Entry): Memberships {
  const { added, removed } = Object(tryParseJson(value ?? '')) as Record<string, unknown>;
  const memberships = new Map<string, boolean>();
  for (const member of toStrings(added)) memberships.set(member, true);
  for (const member of toStrings(removed)) memberships.set(member, false);
  return memberships;
}

/** A damaged list has no members. */
const toStrings = (list: unknown): string[] =>
  Array.isArray(list) ? list.filter((item) => typeof item === 'string') : [];

/** Whether the entries of a key still hold a member that a layer has removed. */
export const holdsRemovedMembers = (cell: Cell): boolean =>
  cell.filter(isBareLayer).some((layer) => selectMembers(parseLayer(layer), false).length > 0);

/** @throws RumeurError `VALUE_INVALID` unless the value is an array of strings; `TOO_LARGE` */
function parseArray({ key, value }: Entry): string[] {
  const json = value ?? '[]';
  const count = countStrings(json);
  if (count === undefined) {
    throw new RumeurError('VALUE_INVALID', `'${key}' is not a set: its value is not an array of strings`, {
      hint: 'read it with "get", or delete it',
    });
  }
  checkMemberCount(key, count);
  return JSON.parse(json) as string[];
}

/** Returns `undefined` unless the JSON is an array of strings. Parsing any other large value could fill the heap. */
function countStrings(json: string): number | undefined {
  if (!json.startsWith('[')) return undefined;
  let count = 0;
  for (let i = 1; i < json.length - 1; i++) {
    const char = json[i] as string;
    if (char === '"') {
      i = findClosingQuote(json, i);
      count++;
    } else if (!', \t\n\r'.includes(char)) {
      return undefined;
    }
  }
  return count;
}

/** @throws RumeurError `TOO_LARGE` */
export function checkMemberCount(key: string, count: number): void {
  if (count <= MAX_LEADER_SET_MEMBERS) return;
  throw new RumeurError(
    'TOO_LARGE',
    `the set '${key}' would have ${count} members, but the limit in a leader bucket is ${MAX_LEADER_SET_MEMBERS}`,
    { hint: 'split the set across several keys, or use a bucket with the policy "set"' },
  );
}

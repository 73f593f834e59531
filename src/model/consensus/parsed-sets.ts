import { Buffer } from 'node:buffer';
import type { Entry } from '../entry.ts';
import { listStoredEntries, type Memberships, parseMemberships } from './set-layers.ts';

const DEFAULT_MAX_BYTES = 32 * 2 ** 20;
/** The estimated heap bytes of a parsed entry, and of a member, apart from their text. */
const ENTRY_BYTES = 300;
const MEMBER_BYTES = 56;

/** The array of a set, or one of its layers. */
interface ParsedEntry {
  readonly seq: number;
  readonly check: number;
  readonly memberships: Memberships;
  /** The sum of `measureMember` for all its members. */
  readonly bytes: number;
}

/** The array of a set, and then its layers. It is empty for an absent key. */
export type ParsedSet = readonly ParsedEntry[];

/** Returns the bytes of a member in an array, with the comma or bracket that follows it. */
const measureMember = (member: string): number => Buffer.byteLength(JSON.stringify(member)) + 1;

export const measureMembers = (members: IteratorObject<string>): number =>
  members.reduce((bytes, member) => bytes + measureMember(member), 0);

export const hasMember = (set: ParsedSet, member: string): boolean =>
  set.findLast(({ memberships }) => memberships.has(member))?.memberships.get(member) ?? false;

/**
 * The recently used sets of leader buckets. A call for one member would otherwise read and parse the whole set.
 * After a change, only the new layer is parsed.
 */
export class ParsedSets {
  /** The estimated use of the heap. */
  bytes = 0;
  readonly #maxBytes: number;
  /** By bucket and key. The least recently used is first. */
  readonly #sets = new Map<string, ParsedSet>();

  constructor(maxBytes = DEFAULT_MAX_BYTES) {
    this.#maxBytes = maxBytes;
  }

  /**
   * @param current the resolved value of a key
   * @param onParse is called for each stored entry that must be read
   * @throws the errors of `parseMemberships`
   */
  read(bucket: string, current: Entry | undefined, onParse?: (entry: Entry) => void): ParsedSet {
    if (!current) return [];
    const id = `${bucket} ${current.key}`;
    const earlier = this.#take(id);
    const set = listStoredEntries(current).map((entry) => {
      const known = earlier.find(({ seq, check }) => seq === entry.seq && check === entry.check);
      if (known) return known;
      onParse?.(entry);
      const memberships = parseMemberships(entry);
      return { seq: entry.seq, check: entry.check, memberships, bytes: measureMembers(memberships.keys()) };
    });
    this.#add(id, set);
    return set;
  }

  #add(id: string, set: ParsedSet): void {
    const bytes = estimateHeapBytes(id, set);
    if (bytes > this.#maxBytes) return;
    for (const oldest of this.#sets.keys()) {
      if (this.bytes + bytes <= this.#maxBytes) break;
      this.#take(oldest);
    }
    this.#sets.set(id, set);
    this.bytes += bytes;
  }

  #take(id: string): ParsedSet {
    const set = this.#sets.get(id);
    if (!set) return [];
    this.#sets.delete(id);
    this.bytes -= estimateHeapBytes(id, set);
    return set;
  }
}

const estimateHeapBytes = (id: string, set: ParsedSet): number =>
  set.reduce(
    (sum, { memberships, bytes }) => sum + ENTRY_BYTES + MEMBER_BYTES * memberships.size + bytes,
    id.length,
  );

/** Returns the number of members of a resolved value, and the bytes of their array. */
export function measureSet(current: Entry | undefined, [array]: ParsedSet): { count: number; bytes: number } {
  const layer = current && listStoredEntries(current).at(-1)?.meta?.layer;
  if (!layer) return { count: array?.memberships.size ?? 0, bytes: '['.length + (array?.bytes ?? 0) };
  const [, count, bytes] = layer;
  return { count, bytes };
}

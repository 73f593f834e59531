import { processHeap } from '../../../runtime/js-heap.ts';

export const MAX_PARSED_SET_BYTES = Math.floor(processHeap.maxBytes / 32);
/** The estimated heap bytes of a set, and of a member, apart from their text. */
const SET_BYTES = 300;
const MEMBER_BYTES = 56;

interface ParsedSet {
  /** The position of the write in the store. A position never names another write. */
  readonly position: number;
  readonly members: ReadonlySet<string>;
  readonly bytes: number;
}

/**
 * The recently read sets of leader buckets. Such a set is stored as one array, which a test for one member would
 * otherwise have to read and parse.
 */
export class ParsedSets {
  /** The estimated use of the heap. */
  bytes = 0;
  readonly #maxBytes: number;
  /** By bucket and key, so that each version of a set replaces the last one. The oldest is first. */
  readonly #sets = new Map<string, ParsedSet>();

  constructor(maxBytes = MAX_PARSED_SET_BYTES) {
    this.#maxBytes = maxBytes;
  }

  get(id: string, position: number): ReadonlySet<string> | undefined {
    const set = this.#sets.get(id);
    return set?.position === position ? set.members : undefined;
  }

  set(id: string, position: number, members: ReadonlySet<string>): void {
    let bytes = SET_BYTES + id.length;
    for (const member of members) bytes += MEMBER_BYTES + member.length;
    this.#delete(id);
    if (bytes > this.#maxBytes) return;
    for (const oldest of this.#sets.keys()) {
      if (this.bytes + bytes <= this.#maxBytes) break;
      this.#delete(oldest);
    }
    this.#sets.set(id, { position, members, bytes });
    this.bytes += bytes;
  }

  #delete(id: string): void {
    this.bytes -= this.#sets.get(id)?.bytes ?? 0;
    this.#sets.delete(id);
  }
}

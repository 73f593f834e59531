import { Buffer } from 'node:buffer';
import { RumeurError } from '../../../model/base/errors.js';
import type { Cell } from '../../../model/cell.js';
import { type Entry, sealEntry } from '../../../model/entry.js';
import { stampOfWrite } from '../../../model/policies/leader.js';
import type { Content } from '../../../model/policies/policy.js';
import type { Frame } from '../../../protocol/frame/frame.js';
import { framesOf } from '../../../protocol/frame/group.js';
import { MAX_KEY_BYTES } from '../../../protocol/limits.js';
import type { Core } from '../../core/core.js';
import { checkMemory } from '../../core/memory-pressure.js';
import type { Turn } from '../../core/turn.js';
import { MOST_TAIL_BYTES, MOST_VALUE_BYTES, tooLarge, weightOfWrite } from '../limits.js';
import type { Ledger } from '../raft-log.js';

/** The bucket as it will be when all is decided that its leader has written. */
export class Draft {
  /** The number of the last write. */
  last: number;
  /** Of the writes that are not proposed yet. */
  bytes = 0;
  readonly #ledger: Ledger;
  readonly #core: Pick<Core, 'memory'>;
  readonly #undecided = new Map<string, Entry>();
  #fresh: Entry[] = [];

  constructor(ledger: Ledger, core: Pick<Core, 'memory'>) {
    this.#core = core;
    this.#ledger = ledger;
    this.last = ledger.last;
  }

  get(turn: Turn, key: string): Cell {
    const entry = this.#undecided.get(key);
    return entry ? [entry] : turn.get(this.#ledger.bucket, key);
  }

  /** Checks that the leader has memory for a value under this key. @throws RumeurError `MEMORY_FULL` */
  checkMemory(turn: Turn, key: string): void {
    const { memory } = this.#core;
    if (memory !== 'ok') checkMemory(memory, this.get(turn, key));
  }

  /** A write of the next transaction. @param place in that, from 0 */
  entry(place: number, key: string, { value, meta }: Pick<Content, 'value' | 'meta'>): Entry {
    const seq = this.last + 1 + place;
    return sealEntry({
      origin: this.#ledger.origin,
      seq,
      stamp: stampOfWrite(seq, false),
      key,
      value,
      meta,
    });
  }

  /** One transaction, or with an error none of it. @throws RumeurError `VALUE_TOO_LARGE`, `KEY_INVALID` */
  commit(entries: readonly Entry[]): void {
    const bytes = entries.reduce((sum, entry) => sum + checkedSize(entry), 0);
    if (bytes > MOST_TAIL_BYTES) throw tooLarge('transaction', bytes, MOST_TAIL_BYTES);
    this.bytes += bytes;
    this.last += entries.length;
    // The feed needs the range: the stamp that ends a transaction is lost when that write is overwritten.
    const batch = entries.length > 1 ? { first: this.last - entries.length + 1, last: this.last } : undefined;
    for (const one of entries) {
      const member = batch ? { ...one, batch } : one;
      const entry = one.seq === this.last ? { ...member, stamp: stampOfWrite(one.seq, true) } : member;
      this.#undecided.set(entry.key, entry);
      this.#fresh.push(entry);
    }
  }

  /** Writes a record of the bucket's own; `null` deletes it. */
  record(key: string, record: object | null): void {
    this.commit([this.entry(0, key, { value: record && JSON.stringify(record) })]);
  }

  /** What was written since the last call. */
  takeFrames(): Frame[] {
    if (this.#fresh.length === 0) return [];
    const frames = framesOf(this.#ledger.bucket.name, this.#fresh);
    [this.#fresh, this.bytes] = [[], 0];
    return frames;
  }

  /** The store has these from now on. */
  forget(frame: Frame): void {
    for (const key of frame.keys())
      if ((this.#undecided.get(key)?.seq ?? 0) <= frame.last) this.#undecided.delete(key);
  }
}

/** What no voter would take must not come into the tail: nothing behind it could ever be decided. */
function checkedSize(entry: Entry): number {
  const { key, value } = entry;
  const [keyBytes, valueBytes] = [Buffer.byteLength(key), Buffer.byteLength(value ?? '')];
  if (keyBytes > MAX_KEY_BYTES || !key.isWellFormed())
    throw new RumeurError('KEY_INVALID', 'a key, a name or an id is too long, or not well-formed Unicode');
  if (valueBytes > MOST_VALUE_BYTES) throw tooLarge('value', valueBytes, MOST_VALUE_BYTES);
  return weightOfWrite(entry);
}

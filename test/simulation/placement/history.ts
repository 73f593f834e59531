import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import { compareWrites } from '../../../src/model/entry.ts';
import type { Entry } from '../../../src/model/entry.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';
import { type Dot, dotToText } from '../../../src/model/vector/dot.ts';
import type { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { Violation } from '../violation.ts';
import { formatPeer } from './cluster.ts';

export interface RecordedWrite extends Dot {
  readonly key: string;
  readonly stamp: Stamp;
  readonly value: string | null;
  /** Deletes only: the earlier writes of the key that the deleting peer had received. */
  readonly removes: readonly RecordedWrite[];
  /** The ids of the peers that have had the write at some time. */
  readonly heldBy: Set<string>;
  isAcknowledged: boolean;
  /** When every existing copy had the write. From then on, every serving copy must reflect the write. */
  settledAt: number | undefined;
}

const isAtLeast = (a: RecordedWrite, b: RecordedWrite): boolean => compareWrites(a, b) >= 0;

const formatWrite = (write: RecordedWrite): string => `${write.value ?? 'the delete'} (${dotToText(write)})`;

/** Every write to one stored bucket. It is the reference for what a copy may return. */
export class BucketHistory {
  readonly name: BucketName;
  /** Every key and value contains this text, so a check can find the bucket's data in raw bytes. */
  readonly marker: string;
  /** Shards only: the ids of the peers that any layout has assigned. */
  readonly layoutPeers = new Set<string>();
  readonly writes: RecordedWrite[] = [];
  readonly #byKey = new Map<string, RecordedWrite[]>();
  readonly #byDot = new Map<string, RecordedWrite>();

  constructor(name: BucketName) {
    this.name = name;
    this.marker = `<<${name}>>`;
  }

  /** @param seen the version vector of the writing peer */
  add({ key, writerId, seq, stamp, value }: Entry, seen: VersionVector): RecordedWrite {
    const dot = dotToText({ writerId, seq });
    if (this.#byDot.has(dot)) throw new Violation('reused version', `${this.name} has two writes ${dot}`);
    const earlier = this.#byKey.get(key) ?? [];
    const wasSeen = (former: RecordedWrite): boolean => seen.covers(former) && former.stamp < stamp;
    const removes = value === null ? earlier.filter(wasSeen) : [];
    const write = {
      key,
      writerId,
      seq,
      stamp,
      value,
      removes,
      heldBy: new Set<string>(),
      isAcknowledged: false,
      settledAt: undefined,
    };
    this.writes.push(write);
    this.#byKey.set(key, [...earlier, write]);
    this.#byDot.set(dot, write);
    return write;
  }

  get(version: string): RecordedWrite | undefined {
    return this.#byDot.get(version);
  }

  /** @throws Violation if no client has written this entry to this bucket */
  find(peer: SimPeer, entry: Entry): RecordedWrite {
    const write = this.#byDot.get(dotToText(entry));
    if (write?.key === entry.key && write.value === entry.value) return write;
    const message = `${formatPeer(peer)} stores ${entry.key} = ${entry.value} in ${this.name}`;
    throw new Violation('mixed', `${message}, but no client wrote that`);
  }

  /**
   * Reads every key from a peer's copy, and compares the values with the history.
   * @param isRequired selects the writes that the copy must reflect
   * @param kind the violation to report for a missing write
   * @returns the number of required writes
   */
  checkReads(peer: SimPeer, isRequired: (write: RecordedWrite) => boolean, kind: string): number {
    const { vector } = peer.getBucket(this.name);
    let required = 0;
    for (const [key, writes] of this.#byKey) {
      const stored = peer.view.get(this.name, key).map((entry) => this.find(peer, entry));
      const values = stored.filter(({ value }) => value !== null);
      const deletes = writes.filter(({ value }) => value === null);
      const fail = (violation: string, text: string): never => {
        const found = values.map(formatWrite).join(', ') || 'nothing';
        throw new Violation(violation, `${formatPeer(peer)} returns ${found} for ${key}, ${text}`);
      };
      for (const write of deletes) {
        const isUndone = write.removes.some((removed) => values.includes(removed));
        if (!isUndone) continue;
        if (vector.covers(write)) fail('resurrected', `despite ${formatWrite(write)}`);
        if (isRequired(write)) fail(kind, `despite ${formatWrite(write)}`);
      }
      for (const write of writes) {
        if (!isRequired(write)) continue;
        required++;
        const replaces = (other: RecordedWrite): boolean => isAtLeast(other, write);
        if (!values.some(replaces) && !deletes.some(replaces)) fail(kind, `but not ${formatWrite(write)}`);
      }
    }
    return required;
  }
}

import type { SimObserver, SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { without } from '../../../src/model/cell.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { counterValue, parseTotalValue } from '../../../src/model/policies/counter.ts';
import type { Dot } from '../../../src/model/vector/dot.ts';
import type { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type {
  Effects,
  LocalWrite,
  ReplicaInput,
  WriteOutcome,
} from '../../../src/replica/core/inputs-and-effects.ts';
import type { CellChange } from '../../../src/replica/state/store-interface.ts';
import { listRunningTotals, readTotal } from '../../../src/model/policies/counter-total.ts';
import { Violation } from '../violation.ts';

/** One increment by 1. */
interface Increment extends Dot {
  /** How many increments its writer id has made since it last started from zero. */
  readonly total: number;
  /** What the writer stores as that total. A restatement lowers it. */
  stored: number;
}

interface CounterHistory {
  readonly increments: Map<WriterId, Increment[]>;
  readonly deletes: Entry[];
}

const identify = (bucket: BucketName, { writerId, stamp }: Entry): string => `${bucket} ${writerId} ${stamp}`;

const isDeleted = (increment: Increment, deletes: readonly Entry[]): boolean =>
  deletes.some(({ context }) => context?.covers(increment));

/** Counts the increments in the latest totals within `vector` that none of these deletes has seen. */
function countIncrements(
  { increments }: CounterHistory,
  vector: VersionVector,
  deletes: readonly Entry[],
): number {
  let count = 0;
  for (const ofWriter of increments.values()) {
    const end = ofWriter.findLastIndex((increment) => vector.covers(increment)) + 1;
    const total = ofWriter[end - 1]?.total ?? 0;
    count += ofWriter.slice(end - total, end).filter((increment) => !isDeleted(increment, deletes)).length;
  }
  return count;
}

/** Compares every local write with all earlier writes of its writer id, at whichever peer they were made. */
export class WriteChecks implements SimObserver {
  readonly writerIds = new Set<WriterId>();
  readonly peersWithInternalWrites = new Set<SimPeer>();
  writes = 0;
  loans = 0;
  readonly #lastWrites = new Map<string, Pick<Entry, 'seq' | 'stamp'>>();
  readonly #counters = new Map<BucketName, Map<string, CounterHistory>>();
  readonly #checked = new Set<string>();
  readonly #unanswered = new Map<SimPeer, (readonly LocalWrite[])[]>();

  started(peer: SimPeer): void {
    this.#unanswered.set(peer, []);
  }

  isWriting(peer: SimPeer): boolean {
    return this.#unanswered.get(peer)?.length !== 0;
  }

  handled(peer: SimPeer, input: ReplicaInput, { writeOutcomes, logEvents, persist }: Effects): void {
    const unanswered = this.#unanswered.get(peer) ?? [];
    if (input.kind === 'writes') unanswered.push(input.writes);
    for (const { level, event, message } of logEvents) {
      if (event === 'writer-id-borrowed') this.loans++;
      if (event === 'writer-id-changed' && level === 'warn') throw new Violation('reused version', message);
      if (level === 'error') throw new Violation(`logged ${event}`, message);
    }
    if (writeOutcomes) this.#checkOutcomes(peer, unanswered.shift() ?? [], writeOutcomes);
    for (const put of persist?.puts ?? []) this.#checkInternalWrites(peer, put);
  }

  /** A peer writes pinned copies, restatements and the deletes of void restatements without a caller. */
  #checkInternalWrites(peer: SimPeer, { bucket, before, after }: CellChange): void {
    const deletesRestatement = without(before, after).some(({ meta }) => meta?.restates);
    for (const entry of without(after, before)) {
      const { meta, value } = entry;
      const mayBeInternal = meta?.pinnedTo ?? meta?.restates ?? (value === null && deletesRestatement);
      if (!mayBeInternal || this.#checked.has(identify(bucket, entry))) continue;
      this.peersWithInternalWrites.add(peer);
      this.#checkWrite(peer, bucket, entry);
    }
  }

  #checkOutcomes(peer: SimPeer, writes: readonly LocalWrite[], writeOutcomes: readonly WriteOutcome[]): void {
    for (const [i, outcome] of writeOutcomes.entries()) {
      const { bucket } = writes[i] as LocalWrite;
      if (!(outcome instanceof Error)) {
        // The delete of an absent counter writes nothing.
        const entry = outcome[0]?.entry;
        if (entry) this.#checkWrite(peer, bucket, entry);
      } else if (peer.replica.core.buckets.get(bucket)?.copy === 'serving') {
        throw new Violation('refused', outcome.message);
      }
    }
  }

  #checkWrite(peer: SimPeer, bucket: BucketName, entry: Entry): void {
    const { writerId, seq, stamp } = entry;
    const row = `${bucket} ${writerId}`;
    const last = this.#lastWrites.get(row) ?? { seq: 0, stamp: 0n };
    if (seq <= last.seq) throw new Violation('reused version', `${peer.url} repeats ${row}.${seq}`);
    if (seq > last.seq + 1) throw new Violation('gap', `${peer.url} skips to ${row}.${seq}`);
    if (stamp <= last.stamp) throw new Violation('stamp', `${row}.${seq} is older than its predecessor`);
    this.#lastWrites.set(row, { seq, stamp });
    this.#checked.add(identify(bucket, entry));
    this.writerIds.add(writerId);
    this.writes++;
    if (peer.getBucket(bucket).policy.name === 'counter') this.#checkTotal(bucket, entry);
  }

  /** A total must continue the previous total of its writer id, unless a delete has seen that one. */
  #checkTotal(bucket: BucketName, entry: Entry): void {
    const { key, writerId, seq, value, meta } = entry;
    const counters = this.#counters.getOrInsertComputed(bucket, () => new Map<string, CounterHistory>());
    const history = counters.getOrInsertComputed(key, (): CounterHistory => ({
      increments: new Map(),
      deletes: [],
    }));
    if (value === null) {
      history.deletes.push(entry);
      return;
    }
    const increments = history.increments.getOrInsertComputed(writerId, () => []);
    const previous = increments.at(-1);
    const stored = parseTotalValue(value);
    // `checkCounters` verifies that a restatement keeps the value.
    if (meta?.restates) {
      for (const restated of listRunningTotals(entry, readTotal(entry))) {
        const last = history.increments.get(restated.writerId)?.at(-1);
        // The holder of a former id may have incremented meanwhile.
        if (last && last.seq <= restated.seq) last.stored = restated.total;
      }
      return;
    }
    const expected = (previous?.stored ?? 0) + 1;
    const total = stored === expected ? (previous?.total ?? 0) + 1 : 1;
    increments.push({ writerId, seq, total, stored });
    if (stored === expected) return;
    if (stored === 1 && previous && isDeleted(previous, history.deletes)) return;
    throw new Violation('total', `${writerId} has incremented '${key}' ${expected} times, not ${value}`);
  }

  /** Each counter must count the increments that the peer has, and that no delete has seen. */
  checkCounters(peer: SimPeer, bucket: BucketName): void {
    const { vector } = peer.getBucket(bucket);
    for (const [key, history] of this.#counters.get(bucket) ?? []) {
      const received = history.deletes.filter((entry) => vector.covers(entry));
      const most = countIncrements(history, vector, received);
      // A delete that a crash has lost may have taken effect through a later write.
      const least = countIncrements(history, vector, history.deletes);
      const actual = counterValue(peer.view.get(bucket, key));
      if (actual < least || actual > most) throw new Violation('total', `'${key}' is ${actual}, not ${most}`);
    }
  }
}

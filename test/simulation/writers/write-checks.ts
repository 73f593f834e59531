import type { SimObserver, SimPeer } from '../../../simulator/sim-peer.js';
import { getOrCreate } from '../../../src/model/base/collections.js';
import type { BucketName, WriterId } from '../../../src/model/base/ids.js';
import type { Entry } from '../../../src/model/entry.js';
import { counterValue, parseTotalValue } from '../../../src/model/policies/counter.js';
import type { Effects, LocalWrite, ReplicaInput } from '../../../src/replica/core/inputs-and-effects.js';
import { Violation } from '../violation.js';

/** The sequence numbers of the increments of one counter, by writer id. Each increment adds 1. */
type Increments = Map<WriterId, number[]>;

/** Compares every local write with all earlier writes of its writer id, at whichever peer they were made. */
export class WriteChecks implements SimObserver {
  readonly writerIds = new Set<WriterId>();
  writes = 0;
  loans = 0;
  readonly #lastWrites = new Map<string, Pick<Entry, 'seq' | 'stamp'>>();
  readonly #counters = new Map<BucketName, Map<string, Increments>>();
  readonly #unanswered = new Map<SimPeer, (readonly LocalWrite[])[]>();

  started(peer: SimPeer): void {
    this.#unanswered.set(peer, []);
  }

  isWriting(peer: SimPeer): boolean {
    return this.#unanswered.get(peer)?.length !== 0;
  }

  handled(peer: SimPeer, input: ReplicaInput, { writeOutcomes, logEvents }: Effects): void {
    const unanswered = this.#unanswered.get(peer) ?? [];
    if (input.kind === 'writes') unanswered.push(input.writes);
    for (const { level, event, message } of logEvents) {
      if (event === 'writer-id-borrowed') this.loans++;
      if (event === 'writer-id-changed' && level === 'warn') throw new Violation('reused version', message);
      if (level === 'error') throw new Violation(`logged ${event}`, message);
    }
    if (!writeOutcomes) return;
    const writes = unanswered.shift() ?? [];
    for (const [i, outcome] of writeOutcomes.entries()) {
      const { bucket } = writes[i] as LocalWrite;
      if (!(outcome instanceof Error)) {
        this.#checkWrite(peer, bucket, outcome[0]?.entry as Entry);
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
    this.writerIds.add(writerId);
    this.writes++;
    if (peer.getBucket(bucket).policy.name === 'counter') this.#checkTotal(bucket, entry);
  }

  /** Assumes that no increment is concurrent with a delete. */
  #checkTotal(bucket: BucketName, { key, writerId, seq, value }: Entry): void {
    const counters = getOrCreate(this.#counters, bucket, () => new Map<string, Increments>());
    if (value === null) {
      counters.delete(key);
      return;
    }
    const increments = getOrCreate(counters, key, (): Increments => new Map());
    const seqs = getOrCreate(increments, writerId, () => []);
    seqs.push(seq);
    if (parseTotalValue(value) === seqs.length) return;
    throw new Violation('total', `${writerId} has incremented '${key}' ${seqs.length} times, not ${value}`);
  }

  /** Each counter must count, for each writer id, the increments up to the last one that the peer has. */
  checkCounters(peer: SimPeer, bucket: BucketName): void {
    const { vector } = peer.getBucket(bucket);
    for (const [key, increments] of this.#counters.get(bucket) ?? []) {
      let expected = 0;
      for (const [writerId, seqs] of increments) {
        expected += seqs.findLastIndex((seq) => vector.covers({ writerId, seq })) + 1;
      }
      const actual = counterValue(peer.view.get(bucket, key));
      if (actual !== expected) throw new Violation('total', `'${key}' is ${actual}, not ${expected}`);
    }
  }
}

import { isSameBatch } from '../../../src/model/atomic-batch.ts';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { type Dot, dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { isInternalRecordKey } from '../../../src/model/idempotency-record-keys.ts';
import { getPolicy } from '../../../src/model/policies/get-policy.ts';
import type { Policy } from '../../../src/model/policies/policy.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';

/** Every write ever made in one bucket under one policy, including writes that were later lost. */
export class BucketLog {
  readonly policy: Policy;
  readonly ops: Entry[] = [];
  readonly #byDot = new Map<string, Entry>();
  readonly #byKey = new Map<string, Entry[]>();
  readonly #last = new Map<WriterId, Entry>();
  /** The versions that were assigned to two different writes. */
  readonly reused = new Set<string>();

  constructor(policy: Policy) {
    this.policy = policy;
  }

  find(dot: Dot): Entry | undefined {
    return this.#byDot.get(dotToText(dot));
  }

  /** Returns the writes of a key, in the order in which they were made. */
  listByKey(key: string): readonly Entry[] {
    return this.#byKey.get(key) ?? [];
  }

  keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  /** Records a write. Checks that each writer's sequence numbers and timestamps increase (see `isAbove`). */
  record({ key, writerId, seq, stamp, value, context, meta, batch, check }: Entry, tainted: boolean): void {
    // Copy the fields, because a stored entry reads them from a file that compaction may delete.
    const entry = { key, writerId, seq, stamp, value, context, meta, batch, check };
    const dot = dotToText(entry);
    if (this.#byDot.has(dot)) this.reused.add(dot);
    // Exempt idempotency records from the order check. When one event produces several writes, the observer
    // sees the idempotency records last.
    const isRecord = isInternalRecordKey(entry.key);
    const former = isRecord ? undefined : this.#last.get(entry.writerId);
    const isOutOfOrder = (previous: Entry): boolean => entry.seq <= previous.seq || !isAbove(entry, previous);
    if (former && !tainted && isOutOfOrder(former)) {
      throw new Violation(
        'writer-id',
        `${dot} was written after ${dotToText(former)} but is not ordered after it`,
      );
    }
    this.ops.push(entry);
    this.#byDot.set(dot, entry);
    if (!isRecord) this.#last.set(entry.writerId, entry);
    const ops = this.#byKey.get(entry.key);
    if (ops) ops.push(entry);
    else this.#byKey.set(entry.key, [entry]);
  }

  /** Returns whether `next` supersedes `former`. Both must have the same key. */
  supersedes(next: Entry, former: Entry): boolean {
    if (isSameDot(next, former)) return false;
    const cell = this.policy.admit([former], next);
    if (!cell) return false;
    return !cell.some((entry) => isSameDot(entry, former));
  }
}

/**
 * Returns whether `next` has a later timestamp than `former`. Equal timestamps are accepted within one batch.
 */
export function isAbove(next: Entry, former: Entry): boolean {
  if (next.stamp === former.stamp) return isSameBatch(next, former);
  return next.stamp > former.stamp;
}

export const isSameDot = (a: Dot, b: Dot): boolean => a.writerId === b.writerId && a.seq === b.seq;

/** The logs of all buckets. Peers with different policies for a bucket use separate logs. */
export class OpLog {
  readonly #logs = new Map<string, BucketLog>();

  get(peer: SimPeer, name: BucketName): BucketLog {
    // Use the real policy, because mutation testing may have replaced the peer's policy.
    const policy = getPolicy(peer.getBucket(name).policy.name);
    const id = `${name} ${policy.name}`;
    let log = this.#logs.get(id);
    if (!log) {
      log = new BucketLog(policy);
      this.#logs.set(id, log);
    }
    return log;
  }

  get size(): number {
    let total = 0;
    for (const log of this.#logs.values()) total += log.ops.length;
    return total;
  }

  all(): Iterable<BucketLog> {
    return this.#logs.values();
  }
}

import { jest } from '@jest/globals';
import type { BucketName, LinkId } from '../../../../src/model/base/ids.ts';
import type { CopyState } from '../../../../src/model/placement/copy-state.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import type { Link } from '../../../../src/protocol/link-state.ts';
import { addBucket, removeBucket } from '../../../../src/replica/core/bucket-lifecycle.ts';
import { type BucketState, openBucket } from '../../../../src/replica/core/bucket-state.ts';
import { ComponentHost } from '../../../../src/replica/core/component-host.ts';
import type { Effects, ReplicaInput } from '../../../../src/replica/core/inputs-and-effects.ts';
import type { Turn } from '../../../../src/replica/core/turn.ts';
import { Replica, type ReplicaSettings } from '../../../../src/replica/replica.ts';
import { EPOCH, peerId, TestReplica, writerId } from '../../../unit/replica/builders.ts';
import { TestStore } from '../../../unit/replica/store.ts';

export const ORDERS = 'orders@k3x9ab12.7' as BucketName;
const LINK = 1 as LinkId;

/** One end of a link. The test decides when its messages arrive and when its flushes complete. */
export class PairedPeer {
  readonly replica: Replica;
  readonly store: TestStore;
  readonly outbox: Uint8Array[] = [];
  readonly flushes: number[] = [];
  readonly replies: Effects['replies'][number][] = [];
  /** Violations, closed links, and logs above `info`. */
  readonly problems: string[] = [];
  now = 0;
  wakeAt = 0;

  constructor(name: string, seed: number) {
    this.store = new TestStore({ peerId: peerId(name), writerId: writerId(name.toLowerCase()) });
    const defaults = new TestReplica().replica.core.options as ReplicaSettings;
    const settings = { ...defaults, name, url: null, durable: true, pingTimeoutMs: 600_000 };
    // The last argument seeds the random number generator.
    this.replica = new Replica(settings, this.store.initial, this.store, [seed, name.charCodeAt(0), 3, 4]);
  }

  get link(): Link {
    return this.replica.core.links.get(LINK) as Link;
  }

  get orders(): BucketState | undefined {
    return this.replica.core.buckets.get(ORDERS);
  }

  handle(input: ReplicaInput): void {
    const effects = this.replica.handle(input, { mono: this.now, wall: EPOCH + this.now });
    if (effects.persist) this.store.commit(effects.persist);
    if (effects.flushMark !== undefined) this.flushes.push(effects.flushMark);
    this.outbox.push(...effects.sends.map(({ bytes }) => bytes));
    this.replies.push(...effects.replies);
    this.problems.push(...effects.closes.map(({ reason }) => reason));
    for (const { level, message } of effects.logEvents) {
      if (level === 'warn' || level === 'error') this.problems.push(message);
    }
    this.wakeAt = effects.wakeAt;
  }

  connect(direction: 'in' | 'out'): void {
    this.handle({ kind: 'linkOpened', link: LINK, direction, remote: 'remote' });
  }

  /** Runs `act` in a turn, as the placement component does. */
  inTurn(act: (turn: Turn) => void): void {
    const spy = jest.spyOn(ComponentHost.prototype, 'wake').mockImplementation(act);
    this.handle({ kind: 'wake' });
    spy.mockRestore();
  }

  open(copy: CopyState = 'serving', policy: PolicyName = 'lww'): void {
    this.inTurn((turn) =>
      addBucket(this.replica.core, turn, { ...openBucket(ORDERS, policy, undefined), copy }),
    );
  }

  close(): void {
    const bucket = this.orders as BucketState;
    this.inTurn((turn) => {
      removeBucket(this.replica.core, turn, bucket);
      turn.putCopy({ bucket: ORDERS, state: 'deleted' });
      this.replica.core.writerHistory.recordAbsentCopy(ORDERS, bucket.ownSeq);
    });
  }

  write(key: string, idempotencyKey?: string): void {
    const op = { key, value: '1', ...(idempotencyKey !== undefined && { idempotencyKey }) };
    this.handle({ kind: 'writes', writes: [{ bucket: ORDERS, ops: [op] }] });
  }

  flush(): void {
    for (const mark of this.flushes.splice(0)) this.handle({ kind: 'flushed', mark });
  }

  receiveFrom(other: PairedPeer, count = Infinity): void {
    for (const bytes of other.outbox.splice(0, count)) {
      this.handle({ kind: 'received', messages: [{ link: LINK, bytes }] });
    }
  }

  advance(ms: number): void {
    this.now += ms;
    if (this.wakeAt <= this.now) this.handle({ kind: 'wake' });
  }
}

/** Creates two peers whose `hello` messages are still in flight. */
export function createPair(seed = 1, prepare?: (end: PairedPeer) => void): [PairedPeer, PairedPeer] {
  const a = new PairedPeer('A', seed);
  const b = new PairedPeer('B', seed);
  for (const end of [a, b]) prepare?.(end);
  a.connect('out');
  b.connect('in');
  return [a, b];
}

export function settle(a: PairedPeer, b: PairedPeer, { rounds = 20, stepMs = 10 } = {}): void {
  const step = (sender: PairedPeer, receiver: PairedPeer): void => {
    sender.advance(stepMs);
    sender.flush();
    receiver.receiveFrom(sender);
  };
  for (let i = 0; i < rounds; i++) {
    step(a, b);
    step(b, a);
  }
}

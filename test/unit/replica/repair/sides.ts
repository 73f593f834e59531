import type { LinkId, WriterId, PeerId } from '../../../../src/model/base/ids.ts';
import { type Cell, isPermanent } from '../../../../src/model/cell.ts';
import { sealEntry, type UnsealedEntry } from '../../../../src/model/entry.ts';
import { SetHash } from '../../../../src/model/state-hash.ts';
import { hashEntry } from '../../../tools/hash-entry.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import type { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../../src/protocol/codec.ts';
import { type Link, openLink } from '../../../../src/protocol/link-state.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import type { BucketState } from '../../../../src/replica/core/bucket-state.ts';
import type { ReplicaCore } from '../../../../src/replica/core/replica-core.ts';
import { RepairResponder } from '../../../../src/replica/repair/responder.ts';
import { RepairInitiator } from '../../../../src/replica/repair/initiator.ts';
import { STALL_MS } from '../../../../src/replica/repair/limits.ts';
import type { RepairMode, RepairReport } from '../../../../src/replica/core/repair-result.ts';
import type { Effects } from '../../../../src/replica/core/inputs-and-effects.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { BUCKET, EPOCH, formatDots, buildHello, TestReplica } from '../builders.ts';
import { EMPTY_BATCH, TestStore } from '../store.ts';

const LINK = 1 as LinkId;

/**
 * One of the two peers in a repair test. It runs a repair initiator and a responder on a real store, without
 * the rest of the replica.
 */
export class RepairPeer {
  readonly storage: TestStore;
  readonly core: ReplicaCore;
  readonly link: Link;
  readonly initiator: RepairInitiator;
  readonly responder: RepairResponder;
  readonly reports: RepairReport[] = [];
  readonly logEvents: string[] = [];
  /** The messages for the other side. */
  readonly outbox: Uint8Array[] = [];
  now = 0;

  /** @param copyOf A peer whose store is copied. By default the store is empty. */
  constructor(name: string, policy: PolicyName = 'lww', copyOf?: RepairPeer) {
    const ids = { peerId: name.repeat(21) as PeerId, writerId: name.toLowerCase().repeat(21) as WriterId };
    this.storage = new TestStore(ids, copyOf?.storage);
    const settings = { buckets: { [BUCKET as string]: { policy } } };
    this.core = new TestReplica(settings, this.storage).replica.core;
    this.link = openLink(LINK, 'in', 'remote', undefined, 0);
    this.link.hello = buildHello('O');
    this.link.shared.set(BUCKET, 'serving');
    this.core.links.set(LINK, this.link);
    this.initiator = new RepairInitiator(this.core);
    this.responder = new RepairResponder(this.core);
  }

  get bucket(): BucketState {
    const bucket = this.core.buckets.get(BUCKET);
    if (!bucket) throw new Error('no bucket');
    return bucket;
  }

  turn(act: (turn: Turn) => void): Effects {
    const now = { mono: this.now, wall: EPOCH + this.now };
    const turn = new Turn(now, this.storage, this.core.counters, (_turn, event) => {
      if (event.kind === 'repairEnded') this.reports.push(event.report);
    });
    act(turn);
    const step = turn.finish(Infinity, undefined);
    if (step.persist) this.storage.commit(step.persist);
    this.outbox.push(...step.sends.map(({ bytes }) => bytes));
    this.logEvents.push(...step.logEvents.map(({ event }) => event));
    return step;
  }

  /** Applies the writes in order and adds them to the version vector, as if other peers had sent them. */
  applyWrites(...ops: UnsealedEntry[]): void {
    this.turn((turn) => {
      for (const op of ops) {
        turn.apply(this.bucket, sealEntry(op));
        turn.cover(this.bucket, op.writerId, [op.seq, op.seq]);
      }
    });
  }

  /** Simulates corruption by removing an entry and its hashes without leaving a tombstone. */
  loseEntry(key: string, dot: string): void {
    this.turn((turn) => {
      for (const entry of turn.get(this.bucket, key)) {
        if (formatDots([entry]) === dot) turn.remove(this.bucket, entry);
      }
    });
  }

  /** Simulates corruption by storing these entries under a key, bypassing the policy. */
  forceEntries(key: string, ...ops: UnsealedEntry[]): void {
    const before = this.storage.get(BUCKET, key);
    this.turn((turn) => {
      for (const entry of before) turn.remove(this.bucket, entry);
      for (const op of ops) turn.cover(this.bucket, op.writerId, [op.seq, op.seq]);
    });
    const after = ops.map(sealEntry);
    this.storage.commit({ ...EMPTY_BATCH, puts: [{ bucket: BUCKET, key, before: [], after }] });
    for (const entry of after) {
      if (isPermanent(entry)) this.bucket.hashTree.update(1, entry.writerId, entry.seq, hashEntry(entry));
    }
  }

  cover(vector: VersionVector): void {
    this.turn((turn) => turn.coverAll(this.bucket, vector));
  }

  /**
   * Garbage-collects the tombstones of a key, and advances the GC watermark until it equals the peer's own
   * version vector.
   */
  collectTombstones(key: string): void {
    this.turn((turn) => {
      const { bucket } = this;
      for (const entry of turn.get(bucket, key)) {
        if (isPermanent(entry)) continue;
        turn.remove(bucket, entry);
        if (entry.stamp > bucket.droppedUpTo) turn.setDropped(bucket, entry.stamp);
      }
      turn.raiseGcWatermark(bucket, bucket.vector);
    });
  }

  start(mode: RepairMode): boolean {
    let started = false;
    this.turn((turn) => {
      started = this.initiator.start(turn, this.link, this.bucket, mode);
    });
    return started;
  }

  wake(): Effects {
    return this.turn((turn) => {
      this.initiator.wake(turn);
      this.responder.wake(turn);
    });
  }

  /** Closes the link and replaces it with a new one. */
  reconnect(): void {
    this.link.closing = true;
    this.wake();
    this.link.closing = false;
  }

  /** The time of the next wake-up. */
  get wakeAt(): number {
    return Math.min(this.initiator.nextWakeAt(this.now), this.responder.nextWakeAt(this.now));
  }

  receive(message: PeerMessage): Effects {
    const size = encodeMessage(message).length;
    return this.turn((turn) => {
      if (message.type === 'compare' || message.type === 'listing') {
        this.responder.enqueue(turn, this.link, message);
      } else if (message.type === 'differ') {
        this.initiator.onDiffer(this.link, message, size);
      } else if (message.type === 'answer') {
        this.initiator.onAnswer(turn, this.link, message, size);
      } else if (message.type === 'cancel') {
        this.initiator.onCancel(turn, this.link, message.request, message.reason);
      } else {
        throw new Error(`not a repair message: ${message.type}`);
      }
    });
  }

  /** Removes and returns the outgoing messages. */
  takeSent(): PeerMessage[] {
    return this.outbox.splice(0).map((bytes) => decodeMessage(bytes));
  }

  get lastReport(): RepairReport {
    const report = this.reports.at(-1);
    if (!report) throw new Error('no session has ended');
    return report;
  }

  /** The stored entries in key order, such as `k=x1+-y2`. `-` marks a tombstone. */
  get stored(): string {
    return [...this.storage.cells(BUCKET, {})].map(formatCell).join(' ');
  }

  /** Like `stored`, without tombstones. */
  get live(): string {
    return [...this.storage.cells(BUCKET, {})]
      .map((cell) => cell.filter(isPermanent))
      .filter((cell) => cell.length > 0)
      .map(formatCell)
      .join(' ');
  }

  /** Whether the in-memory state hash matches the stored entries. */
  get isHashValid(): boolean {
    const sum = new SetHash();
    for (const cell of this.storage.cells(BUCKET, {})) {
      for (const entry of cell) {
        if (isPermanent(entry)) sum.add(hashEntry(entry));
      }
    }
    return sum.toText() === this.bucket.stateHash.toText();
  }
}

function formatCell(cell: Cell): string {
  const dots = cell.map((entry) => {
    const dot = formatDots([entry]);
    return isPermanent(entry) ? dot : `-${dot}`;
  });
  return `${cell[0]?.key ?? ''}=${dots.join('+')}`;
}

export type OnMessage = (from: RepairPeer, message: PeerMessage) => void;

/**
 * Delivers messages and advances time until both sides are idle, without waiting for stall timeouts. Calls
 * `onMessage` before each delivery.
 */
export function runUntilIdle(a: RepairPeer, b: RepairPeer, onMessage: OnMessage = () => undefined): void {
  let idle = false;
  while (!idle) {
    idle = true;
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      if (from.wakeAt <= from.now) {
        from.wake();
        idle = false;
      }
      for (const message of from.takeSent()) {
        idle = false;
        onMessage(from, message);
        to.receive(message);
      }
      from.link.flow.acknowledged = from.link.flow.sent;
    }
    const next = Math.min(a.wakeAt, b.wakeAt);
    if (idle && next < a.now + STALL_MS) {
      a.now = next;
      b.now = next;
      idle = false;
    }
  }
}

export const repairBoth = (a: RepairPeer, b: RepairPeer, mode: RepairMode = 'repair'): void => {
  a.start(mode);
  b.start(mode);
  runUntilIdle(a, b);
};

/**
 * Counts how often a returning peer receives the writes that it has missed. The values of a run have one size, so
 * copies stand for bytes. A copy is a write in a push, a graft response or a chunk. Messages without writes, such as
 * digests, do not count, and neither do the writes that follow its return.
 */
import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import type { Entry } from '../../src/model/entry.ts';
import { decodeMessage } from '../../src/protocol/codec.ts';
import { collectEntries } from '../../src/protocol/frame/frame-builder.ts';
import { EAGER_VALUE_BYTES } from '../../src/protocol/limits.ts';
import { listFrames } from '../../src/protocol/push-message-codec.ts';
import { DEFAULT_LOG_LIMITS } from '../../src/storage/log/log.ts';

/** A peer pushes a small value, and sends a large one on request. */
const SMALL = 100;
const LARGE = EAGER_VALUE_BYTES + 1;
const GAPS = [1, 3, 10, 100];
const CATCH_UP_MS = 15_000;
const ACTIVE_VIEW_SIZE = 5;
const LATER_WRITES = 8;
const WRITE_INTERVAL_MS = 300;
/** The settings of a real peer. */
const OPTIONS = { logLimits: DEFAULT_LOG_LIMITS, settings: { deltaChunkBytes: 2 ** 17 } };

interface Absence {
  readonly fault: 'restart' | 'partition';
  readonly gap: number;
  readonly valueBytes: number;
  /** The number of writes that follow the end of the fault. */
  readonly laterWrites: number;
  /** Whether the fault ends before the writes have reached the other peers. */
  readonly isSpreading?: boolean;
}

function listWrites(kind: string, bytes: Uint8Array): readonly Entry[] {
  if (kind !== 'push' && kind !== 'chunk') return [];
  const message = decodeMessage(bytes);
  if (message.type === 'push') return collectEntries(listFrames(message));
  return message.type === 'chunk' ? collectEntries(message.frames) : [];
}

class Cluster {
  readonly #world: World;
  readonly #writer: SimPeer;
  readonly #returning: SimPeer;
  #written = 0;

  /** @param rttMs the distance between the returning peer and all others */
  constructor(size: number, rttMs: number, maxDelayMs = 10) {
    const world = new World(1, { network: { delayMs: [1, maxDelayMs] } });
    this.#world = world;
    const inMemory = { ...OPTIONS, durable: false, light: true };
    this.#writer = world.addPeer(inMemory);
    const peers = [this.#writer.url];
    for (let i = 2; i < size; i++) world.addPeer({ ...inMemory, peers });
    this.#returning = world.addPeer({ ...OPTIONS, peers });
    world.network.getDistanceMs = (from, to) => ([from, to].includes(this.#returning) ? rttMs / 2 : 0);
    this.#runFor(6_000);
    // These writes build the broadcast tree.
    this.#writeSteadily(LATER_WRITES, SMALL);
  }

  /** Returns the copies that the peer receives per missed write. */
  countCopies({ fault, gap, valueBytes, laterWrites, isSpreading }: Absence): number {
    const world = this.#world;
    const returning = this.#returning;
    if (fault === 'restart') returning.crash({ kept: 1 });
    else world.network.split(new Set([returning]));
    this.#runFor(1_000);
    const before = this.#writer.bucket.vector.clone();
    for (let i = 0; i < gap; i++) this.#write(valueBytes);
    const missed = this.#writer.bucket.vector.minus(before);
    // The fault ends as soon as all others have the writes, so they have yet to announce them.
    const others = world.peers.filter((peer) => peer !== returning);
    if (!isSpreading) this.#runUntil(() => others.every(({ bucket }) => missed.within(bucket.vector)));
    const received: Entry[] = [];
    world.observer.delivered = (_from, to, kind, bytes) => {
      if (to === returning) received.push(...listWrites(kind, bytes));
    };
    if (fault === 'restart') returning.start();
    else world.network.heal();
    this.#writeSteadily(laterWrites, valueBytes);
    return received.filter((entry) => missed.covers(entry)).length / gap;
  }

  /** Makes the writes, and lets all transfers end. */
  #writeSteadily(count: number, valueBytes: number): void {
    for (let i = 0; i < count; i++) {
      this.#write(valueBytes);
      this.#runFor(WRITE_INTERVAL_MS);
    }
    this.#runUntil(() => this.#writer.bucket.vector.within(this.#returning.bucket.vector));
    this.#runFor(3_000);
  }

  #write(valueBytes: number): void {
    this.#writer.set(`key${this.#written++}`, 'x'.repeat(valueBytes));
  }

  #runFor(ms: number): void {
    this.#world.run(this.#world.now + ms);
  }

  #runUntil(isDone: () => boolean): void {
    expect(this.#world.run(this.#world.now + CATCH_UP_MS, isDone)).toBe(true);
  }
}

function listAbsences(fault: Absence['fault'], valueBytes: number): Absence[] {
  return GAPS.flatMap((gap) =>
    [0, LATER_WRITES].map((laterWrites) => ({ fault, gap, valueBytes, laterWrites })),
  );
}

describe.each([
  [3, 800],
  [5, 0],
  [5, 800],
  [20, 800],
])('among %i peers, at a round trip of %i ms', (size, rttMs) => {
  test.each([
    ['restart', SMALL],
    ['restart', LARGE],
    ['partition', SMALL],
    ['partition', LARGE],
  ] as const)('a peer receives missed writes at most twice: %s, %i bytes', (fault, valueBytes) => {
    const cluster = new Cluster(size, rttMs);
    const runs = listAbsences(fault, valueBytes).map((absence) => ({
      ...absence,
      copies: cluster.countCopies(absence),
    }));
    expect(runs.filter(({ copies }) => copies < 1 || copies > 2)).toEqual([]);
  });
});

// This is a broadcast, not a catch-up. In a partial view, a new link is eager, so each neighbour that receives the
// write after its link has opened pushes it. A lazy start would delay the first writes until a `have` and a `graft`.
test('among 20 peers, a write that is still spreading arrives at most once on each link', () => {
  const cluster = new Cluster(20, 0, 40);
  const absence = { fault: 'restart', gap: 1, valueBytes: SMALL, laterWrites: 0, isSpreading: true } as const;
  expect(cluster.countCopies(absence)).toBeLessThanOrEqual(ACTIVE_VIEW_SIZE);
});

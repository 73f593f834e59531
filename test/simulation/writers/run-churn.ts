/** Two years of deploys: temporary peers start one after another, write at once, and stop or crash. */
import { SimMemoryStore } from '../../../simulator/sim-memory-store.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { PeerId, WriterId } from '../../../src/model/base/ids.ts';
import type { PolicyName } from '../../../src/model/policies/policy.ts';
import type { Replica } from '../../../src/replica/replica.ts';
import type { StoredBucket } from '../../../src/replica/state/store-interface.ts';
import { Violation } from '../violation.ts';
import { WriterWorld } from './writer-world.ts';

const BUCKETS = 10;
const CRASH_SHARE = 0.02;
/** 150,000 starts take two years. */
const START_INTERVAL_MS = 420_480;
const STARTS_PER_KEY = 200;
/** The other starts find the data of the previous one, because a full sync takes most of the time of a start. */
const STARTS_PER_EMPTY_DISK = 1_000;
/** Long enough for the last messages of a peer to arrive. */
const DRAIN_MS = 5;

export interface ChurnResult {
  readonly starts: number;
  readonly crashes: number;
  readonly writes: number;
  /** The size of the largest version vector. */
  readonly writerIds: number;
}

/** A store that opens without the replay of a log. */
class InstantStore extends SimMemoryStore {
  readonly #world: WriterWorld;

  constructor(world: WriterWorld) {
    super({ peerId: world.random.id() as PeerId, writerId: world.random.id() as WriterId });
    this.#world = world;
  }

  override whenFlushed(done: () => void): void {
    this.#world.after(1, done);
  }

  /** Keeps the metadata of a replica that has stopped, for the next start. */
  save({ core }: Replica): void {
    const buckets = Array.from(core.buckets, ([name, bucket]) => {
      const { permanentKeys, collectable, droppedUpTo, hashTree, vector, gcWatermark } = bucket;
      const recentWriters = bucket.recentWriters.newest(8);
      const stored: StoredBucket = {
        permanentKeys,
        collectable,
        droppedUpTo,
        hashTree,
        vector,
        gcWatermark,
        recentWriters,
      };
      return [name, stored] as const;
    });
    const members = [...core.members.all()];
    this.initial = {
      ...this.initial,
      writerId: core.writerId,
      clock: core.clock.last,
      buckets: new Map(buckets),
      members,
    };
  }
}

const countWriterIds = ({ replica }: SimPeer): number =>
  Math.max(...Array.from(replica.core.buckets.values(), ({ vector }) => vector.size));

/** @throws Violation */
export function runChurn(starts: number, onStart?: (progress: ChurnResult) => void): ChurnResult {
  const policies: Record<string, PolicyName> = {};
  for (let i = 0; i < BUCKETS; i++) policies[`bucket-${i}`] = i % 2 === 0 ? 'lww' : 'counter';
  const world = new WriterWorld(1, { policies, network: { delayMs: [1, 1], coalesces: true } });
  const settings = { deltaChunkBytes: 2 ** 16 };
  const memberOptions = { settings, openStore: () => new InstantStore(world) };
  const lender = world.add([], memberOptions);
  let disk = new InstantStore(world);
  const pod = world.addTemporary([lender], { settings, openStore: () => disk });
  let crashes = 0;
  const summarize = (done: number): ChurnResult => ({
    starts: done,
    crashes,
    writes: world.checks.writes,
    writerIds: countWriterIds(lender),
  });
  for (let done = 1; done <= starts; done++) {
    world.writeAll(pod, `key-${Math.floor(done / STARTS_PER_KEY)}`);
    world.finishWrites(pod);
    const isLastOnDisk = done % STARTS_PER_EMPTY_DISK === 0;
    if (isLastOnDisk) world.checkFinalState();
    if (world.random.float() < CRASH_SHARE) {
      crashes++;
      pod.crash();
    } else {
      world.stop(pod);
    }
    world.advance(DRAIN_MS);
    world.skipTime(START_INTERVAL_MS);
    if (isLastOnDisk) disk = new InstantStore(world);
    else disk.save(pod.replica);
    for (const { logEvents } of world.peers) logEvents.length = 0;
    pod.start();
    onStart?.(summarize(done));
  }
  world.add([lender], memberOptions);
  world.checkFinalState();
  const result = summarize(starts);
  const stored = world.buckets.reduce((sum, name) => sum + lender.getBucket(name).vector.count(), 0);
  if (stored !== starts * BUCKETS) throw new Violation('lost', `the member has only ${stored} writes`);
  if (result.writerIds > crashes + 1) throw new Violation('piled up', JSON.stringify(result));
  return result;
}

import { fnv1a } from '../src/model/base/hashes.ts';
import { type BucketName, DEFAULT_BUCKET } from '../src/model/base/ids.ts';
import { Random } from '../src/model/base/random.ts';
import type { PolicyName } from '../src/model/policies/policy.ts';
import { EventQueue } from './event-queue.ts';
import { AnnouncementCache, FrameCache } from './shared-caches.ts';
import { equalBytes } from '../src/model/base/bytes.ts';
import { toCutoff } from '../src/replica/state/ttl-hash.ts';
import { YEAR_2100 } from './state-dump.ts';
import { SimNetwork, type NetworkOptions } from './sim-network.ts';
import { type SimObserver, SimPeer } from './sim-peer.ts';
import type { InjectedBugs, SimPeerOptions } from './sim-peer-options.ts';

export type { SimObserver };

export const BUCKET = DEFAULT_BUCKET;
/** The simulated wall-clock time at which every simulation starts, in milliseconds since 1970. */
export const EPOCH = 1_700_000_000_000;

const UINT32_RANGE = 2 ** 32;
/** Fills the last of the four seed words of a stream. Changing it changes every simulation. */
const STREAM_SEED_WORD = 2;

export interface WorldOptions {
  readonly network?: Partial<NetworkOptions>;
  /** The buckets of all peers, and their policies. */
  readonly policies?: Readonly<Record<string, PolicyName>>;
}

/**
 * A simulated cluster that runs in one process, in virtual time. The same random seed always produces the
 * same simulation.
 */
export class World {
  readonly seed: number;
  /** The RNG for the test or experiment. Links and peers have their own RNGs. */
  readonly random: Random;
  readonly policies: Readonly<Record<string, PolicyName>>;
  readonly network: SimNetwork<SimPeer>;
  readonly frames = new FrameCache();
  readonly announcements = new AnnouncementCache();
  readonly peers: SimPeer[] = [];
  readonly #byUrl = new Map<string, SimPeer>();
  observer: SimObserver = {};
  /**
   * True if a store was rolled back without its peer noticing. Two different writes may then have the same
   * version.
   */
  tainted = false;
  /** Bugs to inject into every peer added from now on. */
  injectedBugs: InjectedBugs = {};
  now = 0;
  /** The number of events (`ReplicaInput`) that the peers have handled so far. */
  steps = 0;
  readonly #events = new EventQueue();
  #wallOffset = 0;

  constructor(seed: number, { network = {}, policies = { [BUCKET]: 'lww' } }: WorldOptions = {}) {
    this.seed = seed;
    this.random = Random.fromNumber(seed);
    this.policies = policies;
    this.network = new SimNetwork<SimPeer>(this, network);
  }

  /**
   * Returns an independent RNG for the component `name`. Drawing random numbers in one component then does
   * not affect the numbers drawn in another.
   */
  stream(name: string): Random {
    const lowWord = this.seed >>> 0;
    const highWord = Math.floor(this.seed / UINT32_RANGE);
    return new Random([lowWord, highWord, fnv1a(name) >>> 0, STREAM_SEED_WORD]);
  }

  addPeer(options: Partial<SimPeerOptions> = {}): SimPeer {
    const peer = new SimPeer(this, buildPeerUrl(this.peers.length), options);
    peer.injectedBugs = this.injectedBugs;
    this.peers.push(peer);
    this.#byUrl.set(peer.url, peer);
    peer.start();
    return peer;
  }

  peerAt(url: string): SimPeer | undefined {
    return this.#byUrl.get(url);
  }

  get running(): SimPeer[] {
    return this.peers.filter((peer) => peer.running);
  }

  get buckets(): BucketName[] {
    return Object.keys(this.policies) as BucketName[];
  }

  /** The simulated wall-clock time without any peer's clock skew, in milliseconds since 1970. */
  get time(): number {
    return EPOCH + this.now + this.#wallOffset;
  }

  /** Advances all wall clocks without running any events. */
  skipTime(millis: number): void {
    this.#wallOffset += millis;
  }

  after(delayMs: number, run: () => void): void {
    this.at(this.now + delayMs, run);
  }

  /** Schedules `run`. Events with the same time run in the order in which they were scheduled. */
  at(at: number, run: () => void): void {
    this.#events.add(Math.max(this.now, at), run);
  }

  /**
   * Runs events until `done` returns true or virtual time reaches `untilMs`. Returns the last result of
   * `done`.
   */
  run(untilMs: number, done: () => boolean = () => false): boolean {
    for (;;) {
      if (done()) return true;
      const event = this.#events.takeUntil(untilMs);
      if (!event) {
        this.now = Math.max(this.now, untilMs);
        return done();
      }
      this.now = Math.max(this.now, event.at);
      event.run();
    }
  }

  /** Ends all faults: heals partitions, corrects clocks, and starts or resumes every peer. */
  heal(): void {
    this.network.heal();
    for (const peer of this.peers) {
      peer.options.skewMs = 0;
      peer.disk.full = undefined;
      if (peer.running) peer.resume();
      else peer.start();
      peer.checkDisk();
    }
  }

  /** Whether all peers are running, and all replicas of each bucket have the same version vector and data. */
  get isConverged(): boolean {
    if (!this.peers.every(({ isRecovered }) => isRecovered)) return false;
    return this.buckets.every((name) =>
      this.groupByPolicy(name).every((group) => haveSameState(name, group)),
    );
  }

  /**
   * Groups the running peers by the policy that each has configured for the bucket. The bucket replicates
   * only between peers in the same group.
   */
  groupByPolicy(name: BucketName): SimPeer[][] {
    const groups = new Map<PolicyName, SimPeer[]>();
    for (const peer of this.running) {
      const policy = peer.getBucket(name).policy.name;
      const group = groups.get(policy);
      if (group) group.push(peer);
      else groups.set(policy, [peer]);
    }
    return [...groups.values()];
  }
}

/** Returns the URL of the peer with this index, starting at 0. */
export const buildPeerUrl = (index: number): string => `http://peer-${index + 1}:1`;

function haveSameState(name: BucketName, [first, ...others]: readonly SimPeer[]): boolean {
  if (!first) return true;
  const { vector, stateHash, hashTree } = first.getBucket(name);
  const hash = stateHash.toText();
  const cutoff = toCutoff(YEAR_2100);
  return others.every((peer) => {
    const bucket = peer.getBucket(name);
    // Compare the hashes first, because that is cheap and almost always detects a missing write.
    return (
      bucket.stateHash.toText() === hash &&
      bucket.vector.within(vector) &&
      vector.within(bucket.vector) &&
      equalBytes(bucket.hashTree.ttl.read(cutoff), hashTree.ttl.read(cutoff))
    );
  });
}

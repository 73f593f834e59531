import { type BucketName, DEFAULT_BUCKET } from '../src/model/base/ids.js';
import { Random } from '../src/model/base/random.js';
import type { PolicyName } from '../src/model/policies/policy.js';
import { EventQueue } from './event-queue.js';
import { AnnouncementCache, FrameCache } from './shared-caches.js';
import { equalBytes } from '../src/model/base/bytes.js';
import { toCutoff } from '../src/replica/state/ttl-hash.js';
import { YEAR_2100 } from './state-dump.js';
import { SimNetwork, type NetworkOptions } from './network.js';
import { type SimObserver, SimPeer } from './sim-peer.js';
import type { InjectedBugs, SimPeerOptions } from './sim-peer-options.js';

export type { SimObserver };

export const BUCKET = DEFAULT_BUCKET;
/** The true time at which every world begins, milliseconds since 1970. */
export const EPOCH = 1_700_000_000_000;

export interface WorldOptions {
  readonly network?: Partial<NetworkOptions>;
  /** The buckets of all peers, and their policies. */
  readonly policies?: Readonly<Record<string, PolicyName>>;
}

/** Several replicas in one process and in virtual time: the same seed gives the same run. */
export class World {
  readonly seed: number;
  /** For whoever plays with the world; links and peers draw from streams of their own. */
  readonly random: Random;
  readonly policies: Readonly<Record<string, PolicyName>>;
  readonly network: SimNetwork<SimPeer>;
  readonly frames = new FrameCache();
  readonly announcements = new AnnouncementCache();
  readonly peers: SimPeer[] = [];
  readonly #byUrl = new Map<string, SimPeer>();
  observer: SimObserver = {};
  /** A store was put back without its peer's knowing: a dot may name two things now. */
  tainted = false;
  /** What is broken in every peer that joins from now on. */
  sabotage: InjectedBugs = {};
  now = 0;
  /** Steps handled so far: a measure of work done. */
  steps = 0;
  readonly #events = new EventQueue();
  #wallOffset = 0;

  constructor(seed: number, { network = {}, policies = { [BUCKET]: 'lww' } }: WorldOptions = {}) {
    this.seed = seed;
    this.random = Random.fromNumber(seed);
    this.policies = policies;
    this.network = new SimNetwork<SimPeer>(this, network);
  }

  /** Chance of its own for each name, so that what happens in one place changes nothing elsewhere. */
  stream(name: string): Random {
    return new Random([this.seed >>> 0, Math.floor(this.seed / 2 ** 32), hashFnv1a(name), 2]);
  }

  addPeer(options: Partial<SimPeerOptions> = {}): SimPeer {
    const peer = new SimPeer(this, buildPeerUrl(this.peers.length), options);
    peer.sabotage = this.sabotage;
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

  /** The true time, milliseconds since 1970. */
  get time(): number {
    return EPOCH + this.now + this.#wallOffset;
  }

  /** Time passes in which nothing else happens: all wall clocks go on. */
  skipTime(millis: number): void {
    this.#wallOffset += millis;
  }

  after(delayMs: number, run: () => void): void {
    this.at(this.now + delayMs, run);
  }

  /** At that time, after whatever was to happen at the same time and was said before. */
  at(at: number, run: () => void): void {
    this.#events.add(Math.max(this.now, at), run);
  }

  /** Runs until `done` holds or virtual time is up; says whether it held. */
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

  /** Ends every fault: links may form, clocks are right, everybody runs. */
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

  /** Whether all peers run and those that replicate a bucket cover the same dots and hold the same data. */
  get isConverged(): boolean {
    if (this.peers.some(({ isRestored: isWhole }) => !isWhole)) return false;
    return this.buckets.every((name) =>
      this.groupByPolicy(name).every((group) => haveSameState(name, group)),
    );
  }

  /** The running peers by their policy for a bucket: only those of one group replicate it. */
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

/** The address of the n-th peer of a world, counted from 0. */
export const buildPeerUrl = (index: number): string => `http://peer-${index + 1}:1`;

function haveSameState(name: BucketName, [first, ...others]: readonly SimPeer[]): boolean {
  if (!first) return true;
  const { vector, stateHash, hashTree } = first.getBucket(name);
  const hash = stateHash.toText();
  const cutoff = toCutoff(YEAR_2100);
  return others.every((peer) => {
    const other = peer.getBucket(name);
    // The data first: where somebody lacks a write that nearly always tells, and costs little.
    return (
      other.stateHash.toText() === hash &&
      other.vector.within(vector) &&
      vector.within(other.vector) &&
      equalBytes(other.hashTree.ttl.read(cutoff), hashTree.ttl.read(cutoff))
    );
  });
}

/** FNV-1a, 32 bits. */
function hashFnv1a(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}

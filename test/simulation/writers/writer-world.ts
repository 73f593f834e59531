import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { World, type WorldOptions } from '../../../simulator/world.ts';
import { type BucketName, isSystemBucket } from '../../../src/model/base/ids.ts';
import { Violation } from '../violation.ts';
import { WriteChecks } from './write-checks.ts';

export const COUNTS = 'counts' as BucketName;
export const POLICIES = { default: 'lww', [COUNTS]: 'counter' } as const;
/** The documented limit on the delay of a write, plus the lateness of a timer. */
const MAX_WRITE_DELAY_MS = 5_001;
const MAX_CONVERGENCE_MS = 120_000;

/** A simulated cluster whose peers reuse writer ids. */
export class WriterWorld extends World {
  readonly checks = new WriteChecks();

  constructor(seed: number, options: WorldOptions = {}) {
    super(seed, { policies: POLICIES, network: { delayMs: [1, 10] }, ...options });
    this.observer = this.checks;
  }

  add(seeds: readonly SimPeer[], options: Partial<SimPeerOptions> = {}): SimPeer {
    const settings = { reusesWriterIds: true, ...options.settings };
    return this.addPeer({ peers: seeds.map(({ url }) => url), ...options, settings });
  }

  addTemporary(seeds: readonly SimPeer[], options: Partial<SimPeerOptions> = {}): SimPeer {
    return this.add(seeds, { ...options, settings: { temporary: true, ...options.settings } });
  }

  advance(ms: number): void {
    this.run(this.now + ms);
  }

  /** Submits one write for each bucket that the peer serves. */
  writeAll(peer: SimPeer, key = 'key'): void {
    const buckets = [...peer.replica.core.buckets.values()];
    const served = buckets.filter(({ name, copy }) => copy === 'serving' && !isSystemBucket(name));
    const writes = served.map(({ name, policy }) => {
      const op = policy.name === 'counter' ? { key, increment: 1 } : { key, value: String(this.steps) };
      return { bucket: name, ops: [op] };
    });
    peer.take({ kind: 'writes', writes });
  }

  finishWrites(peer: SimPeer): void {
    const hasFinished = this.run(this.now + MAX_WRITE_DELAY_MS, () => !this.checks.isWriting(peer));
    if (!hasFinished) throw new Violation('hang', `a write at ${peer.url} has no outcome`);
  }

  release(peer: SimPeer, includesOwn: boolean): void {
    this.finishWrites(peer);
    peer.take({ kind: 'releaseWriterIds', request: 0, includesOwn });
  }

  /** Stops a peer cleanly. Unlike a real peer, it hands its id in even if no other peer has its writes. */
  stop(peer: SimPeer): void {
    this.release(peer, !peer.replica.core.options.durable);
    peer.leave();
  }

  /** Ends all faults, and checks that the peers converge on the right counters. */
  checkFinalState(): void {
    this.heal();
    const deadline = this.now + MAX_CONVERGENCE_MS;
    while (!this.isConverged) {
      if (this.now > deadline) throw new Violation('diverged', 'the peers do not converge');
      this.advance(100);
    }
    for (const peer of this.peers) {
      this.finishWrites(peer);
      for (const bucket of this.buckets) this.checks.checkCounters(peer, bucket);
    }
  }
}

import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { World } from '../../../simulator/world.ts';
import { type BucketName, CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import type { CopyState } from '../../../src/model/placement/copy-state.ts';
import type {
  ReplicaInput,
  ReplicaReply,
  RequestOutcome,
} from '../../../src/replica/core/inputs-and-effects.ts';
import type { ReplicaSettings } from '../../../src/replica/replica.ts';

/** Short intervals, so that handovers and tombstone collection complete several times in one run. */
const SETTINGS: Partial<ReplicaSettings> = {
  antiEntropyMs: [400, 2_000],
  durableWatermarkIntervalMs: 250,
  dialBackoffMs: [60, 400],
  pingMs: 2_000,
  pingTimeoutMs: 3_000,
  deltaChunkBytes: 200,
  leader: { heartbeatMs: 150, electionTimeoutMs: 400 },
};

export const getCopyState = (peer: SimPeer, stored: BucketName): CopyState | undefined =>
  peer.replica.core.buckets.get(stored)?.copy;

export const isLeaderBucket = (peer: SimPeer, stored: BucketName): boolean =>
  peer.getBucket(stored).policy.name === 'leader';

export const formatPeer = ({ index }: SimPeer): string => `peer-${index + 1}`;

/** A simulated cluster whose buckets are all created at run time. It also counts and traces what happens. */
export class PlacementCluster {
  readonly world: World;
  /** How often each event has happened. The counts show whether the checks were exercised. */
  readonly tally = new Map<string, number>();
  readonly #trace: ((line: string) => void) | undefined;
  readonly #callbacks = new Map<number, (outcome: RequestOutcome) => void>();
  /** The last request id. It starts high to avoid collisions with the ids that `SimPeer` uses. */
  #lastRequest = 1_000_000;

  constructor(seed: number, trace?: (line: string) => void) {
    const lost = seed % 4 === 0 ? { push: 0.2 } : {};
    const network = { delayMs: [1, 12], lost, coalesces: seed % 10 !== 0 } as const;
    this.world = new World(seed, { policies: { [CATALOG_BUCKET]: 'lww' }, network });
    this.#trace = trace;
  }

  add(options: Partial<SimPeerOptions>): SimPeer {
    return this.world.addPeer({ ...options, settings: { ...SETTINGS, ...options.settings } });
  }

  get running(): SimPeer[] {
    return this.world.running;
  }

  count(event: string, times = 1): void {
    this.tally.set(event, (this.tally.get(event) ?? 0) + times);
  }

  /** Counts an event, and adds it to the trace. */
  note(event: string, peer?: SimPeer, details = ''): void {
    this.count(event);
    this.trace(peer, `${event} ${details}`);
  }

  trace(peer: SimPeer | undefined, text: string): void {
    if (!this.#trace) return;
    const time = this.world.now.toFixed(0).padStart(6);
    const actor = peer ? formatPeer(peer) : '      ';
    this.#trace(`${time} ${actor} ${text}`);
  }

  /** Submits a request. Calls `then` in the turn in which the request succeeds, if it does. */
  request(
    peer: SimPeer,
    buildInput: (request: number) => ReplicaInput,
    then: (outcome: RequestOutcome) => void,
  ): void {
    this.#lastRequest++;
    this.#callbacks.set(this.#lastRequest, then);
    peer.take(buildInput(this.#lastRequest));
  }

  dispatchReplies(peer: SimPeer, replies: readonly ReplicaReply[]): void {
    for (const { request, outcome } of replies) {
      if (outcome instanceof Error) this.note('refused requests', peer, outcome.message);
      else this.#callbacks.get(request)?.(outcome);
      this.#callbacks.delete(request);
    }
  }
}

import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { World } from '../../../simulator/world.ts';
import { type BucketName, CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import type { ReadonlyCatalog } from '../../../src/model/placement/catalog.ts';
import type { BucketChange } from '../../../src/model/placement/placement-view.ts';
import {
  type BucketDefinition,
  type CatalogStatement,
  parseStatement,
} from '../../../src/model/placement/statements.ts';
import { type BucketRef, listStoredNames } from '../../../src/model/placement/stored-names.ts';
import type { ReplicaReply } from '../../../src/replica/core/inputs-and-effects.ts';

export const DAY_MS = 86_400_000;
const MAX_WAIT_MS = 120_000;
const AWAKE_MS = 10_000;
const POLL_MS = 100;
/** With smaller segments, an aged peer spends much of the run on the checkpoint that starts each of them. */
const LOG_LIMITS = { segmentBytes: 2 ** 20, waitingBytes: 2 ** 19, slackBytes: 2 ** 20, maxSegments: 8 };

export function check(condition: boolean, expectation: string): void {
  if (!condition) throw new Error(`expected that ${expectation}`);
}

export const getCatalog = (peer: SimPeer): ReadonlyCatalog => peer.replica.core.placement.catalog;

export const listCopies = (peer: SimPeer, bucket: BucketDefinition): BucketName[] =>
  listStoredNames(bucket).filter((name) => peer.replica.core.buckets.has(name));

/** Lists the statements that a peer replicates. */
export function listStatements(peer: SimPeer): readonly CatalogStatement[] {
  const entries = [...peer.view.cells(CATALOG_BUCKET, {})].flat();
  return entries.flatMap(({ value }) => parseStatement(value ?? '') ?? []);
}

/** A simulated cluster in which an operator changes buckets. */
export class BucketCluster {
  readonly world: World;
  readonly #replies = new Map<number, ReplicaReply['outcome']>();
  #lastRequest = 1_000_000;

  constructor(seed: number) {
    this.world = new World(seed, { policies: { [CATALOG_BUCKET]: 'lww' }, network: { coalesces: true } });
    this.world.observer.handled = (peer, _input, { replies }) => {
      for (const { request, outcome } of replies) this.#replies.set(request, outcome);
      peer.logEvents.length = 0;
    };
  }

  /** Adds a peer, and waits until it is a member. */
  add(): SimPeer {
    const { running, peers } = this.world;
    const peer = this.world.addPeer({
      peers: running.map(({ url }) => url),
      logLimits: LOG_LIMITS,
      settings: {
        labels: { host: `h${peers.length}` },
        deltaChunkBytes: 262_144,
        durableWatermarkIntervalMs: 1_000,
      },
    });
    this.waitForAll('the new peer joins', ({ replica }) => !!replica.members.get(peer.replica.peerId));
    return peer;
  }

  run(ms = 3_000): void {
    this.world.run(this.world.now + ms);
  }

  /** The peers are paused for most of each day, because simulating their pings would take too long. */
  passDays(days: number): void {
    for (let day = 0; day < days; day++) {
      for (const peer of this.world.running) peer.stop(DAY_MS - AWAKE_MS);
      this.run(DAY_MS);
    }
  }

  waitForAll(expectation: string, holds: (peer: SimPeer) => boolean, peers = this.world.running): void {
    const deadline = this.world.now + MAX_WAIT_MS;
    while (!peers.every(holds)) {
      check(this.world.now < deadline, expectation);
      this.run(POLL_MS);
    }
  }

  /**
   * Makes several changes at the same time.
   * @throws the first error of the replica
   */
  changeAll(peer: SimPeer, changes: readonly BucketChange[]): BucketDefinition[] {
    for (const change of changes) {
      if (change.do !== 'create') this.#waitForBucket(peer, change);
    }
    this.#replies.clear();
    for (const change of changes) peer.take({ kind: 'changeBucket', request: ++this.#lastRequest, change });
    this.world.run(this.world.now + MAX_WAIT_MS, () => this.#replies.size === changes.length);
    check(this.#replies.size === changes.length, 'the replica replies');
    return [...this.#replies.values()].flatMap((outcome) => {
      if (outcome instanceof Error) throw outcome;
      return outcome.kind === 'bucketChanged' ? outcome.definition : [];
    });
  }

  change(peer: SimPeer, change: BucketChange): BucketDefinition {
    return this.changeAll(peer, [change])[0] as BucketDefinition;
  }

  create(peer: SimPeer, name: string, shards?: number): BucketDefinition {
    return this.change(peer, { do: 'create', name, policy: 'lww', shards });
  }

  update(peer: SimPeer, { name, id }: BucketRef, on: string[] = []): BucketDefinition {
    return this.change(peer, { do: 'update', name, id, on });
  }

  delete(peer: SimPeer, { name, id }: BucketRef): BucketDefinition {
    return this.change(peer, { do: 'delete', name, id });
  }

  #waitForBucket(peer: SimPeer, bucket: BucketRef): void {
    this.waitForAll('a live bucket exists', () => getCatalog(peer).get(bucket) !== undefined, [peer]);
  }

  /** Creates and deletes buckets. */
  cycle(peer: SimPeer, times: number): void {
    for (let i = 0; i < times; i++) this.delete(peer, this.create(peer, `job${this.#lastRequest}`));
  }

  isolate(...peers: SimPeer[]): void {
    this.world.network.split(new Set(peers));
  }

  heal(): void {
    this.world.network.heal();
    this.run(30_000);
  }

  /** Makes the running peers forget what they have only in memory. */
  restartAll(): void {
    for (const peer of this.world.running) {
      peer.leave();
      peer.start();
    }
  }

  expectDeleted(bucket: BucketDefinition): void {
    this.waitForAll(
      'the bucket stays deleted',
      (peer) => getCatalog(peer).isDeleted(bucket) && listCopies(peer, bucket).length === 0,
    );
  }

  expectLive(bucket: BucketDefinition): void {
    this.waitForAll('the definition survives', (peer) => {
      const current = getCatalog(peer).get(bucket);
      return current?.revision === bucket.revision && current.on.join() === bucket.on.join();
    });
  }

  expectStatements(max: number): void {
    this.waitForAll('few statements remain', (peer) => listStatements(peer).length <= max);
  }
}

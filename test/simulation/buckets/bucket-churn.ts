import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import { parseBucketNumber } from '../../../src/model/placement/bucket-ids.ts';
import type { BucketChange } from '../../../src/model/placement/placement-view.ts';
import type { BucketDefinition } from '../../../src/model/placement/statements.ts';
import { parseStoredName, toStoredName } from '../../../src/model/placement/stored-names.ts';
import { type BucketCluster, check, getCatalog, listCopies, listStatements } from './bucket-cluster.ts';
import { countStoredRanges } from './scenarios.ts';

const BUCKETS_PER_BURST = 20;
const LIVE_BUCKETS = 4;
const RESTART_EVERY_DAYS = 2;
const REPLACE_EVERY_DAYS = 5;
/** The fourth peer returns at this interval, which is far beyond the retention time. */
const RETURN_EVERY_DAYS = 45;
/** It then stays for this long. */
const STAY_DAYS = 5;
const PAGES = 36;

/** Creates and deletes buckets day after day, while peers restart, are replaced and return. */
export class BucketChurn {
  readonly #cluster: BucketCluster;
  readonly #peers: SimPeer[];
  readonly #absent: SimPeer;
  readonly #permanent: BucketDefinition;
  readonly #live: BucketDefinition[] = [];
  readonly #deleted: BucketDefinition[] = [];
  readonly #series = new Set<string | undefined>();
  /** The bucket that the absent peer created after it was cut off. */
  #unsent: BucketDefinition | undefined;
  #created = 0;

  constructor(cluster: BucketCluster) {
    this.#cluster = cluster;
    this.#peers = [cluster.add(), cluster.add(), cluster.add()];
    this.#absent = cluster.add();
    this.#permanent = cluster.create(this.#absent, 'permanent');
    this.#absent.write(toStoredName(this.#permanent), { key: 'k', value: '1' });
  }

  /** Runs one day, at whose end at least `deletions` buckets have been deleted in total. */
  runDay(day: number, deletions: number): void {
    const cluster = this.#cluster;
    while (this.#deleted.length < deletions) this.#runBurst();
    cluster.run();
    if (day % RESTART_EVERY_DAYS === 0) this.#restartPeer();
    if (day % REPLACE_EVERY_DAYS === 0) this.#replacePeer();
    if (day % RETURN_EVERY_DAYS === 1) this.verify();
    if (day % RETURN_EVERY_DAYS === 1 + STAY_DAYS) this.#cutOff(day);
    cluster.passDays(1);
  }

  #pickPeer(): SimPeer {
    return this.#cluster.world.random.pick(this.#peers) as SimPeer;
  }

  #runBurst(): void {
    const cluster = this.#cluster;
    const creator = this.#pickPeer();
    const creations = Array.from({ length: BUCKETS_PER_BURST }, () => this.#planCreation(creator));
    const created = cluster.changeAll(creator, creations);
    for (const [i, bucket] of created.entries()) {
      for (const stored of listCopies(creator, bucket)) creator.write(stored, { key: 'k', value: '1' });
      this.#track(i === 0 ? cluster.update(creator, bucket) : bucket);
    }
    cluster.world.random.shuffle(this.#live);
    const deletions = this.#live
      .splice(LIVE_BUCKETS)
      .map(({ name, id }) => ({ do: 'delete', name, id }) as const);
    this.#deleted.push(...cluster.changeAll(this.#pickPeer(), deletions));
  }

  /** Most buckets have one holder, which keeps the run short. */
  #planCreation(creator: SimPeer): BucketChange {
    const count = ++this.#created;
    const on = count % 10 === 0 ? [] : [`host=h${creator.index}`];
    const shards = count % 40 === 0 ? 2 : undefined;
    return { do: 'create', name: `job${count}`, policy: 'lww', on, shards };
  }

  #track(bucket: BucketDefinition): void {
    this.#live.push(bucket);
    this.#series.add(parseBucketNumber(bucket.id)?.series);
  }

  #restartPeer(): void {
    const peer = this.#pickPeer();
    if (this.#cluster.world.random.integer(1, 10) === 1) peer.crash();
    else peer.leave();
    peer.start();
  }

  #replacePeer(): void {
    const cluster = this.#cluster;
    const successor = cluster.add();
    const stored = toStoredName(this.#permanent);
    cluster.waitForAll('the data survives', (peer) => peer.view.get(stored, 'k').length > 0);
    // The first peer stays, so that the absent peer knows an address.
    const [replaced] = this.#peers.splice(1, 1) as [SimPeer];
    replaced.leave();
    replaced.wipe();
    this.#peers.push(successor);
  }

  /** The absent peer leaves with an unsent bucket, and with unsent updates of buckets that will be deleted. */
  #cutOff(day: number): void {
    const cluster = this.#cluster;
    cluster.isolate(this.#absent);
    for (const [i, bucket] of this.#live.entries()) this.#live[i] = cluster.update(this.#absent, bucket);
    this.#unsent = cluster.create(this.#absent, `unsent${day}`);
    this.#absent.leave();
    cluster.heal();
  }

  /** Brings the absent peer back, and checks every bucket that has ever existed at every peer. */
  verify(): void {
    const cluster = this.#cluster;
    if (this.#unsent) {
      this.#absent.start();
      this.#track(this.#unsent);
      this.#unsent = undefined;
    }
    const live = [this.#permanent, ...this.#live];
    for (const bucket of live) cluster.expectLive(bucket);
    cluster.waitForAll('each deleted bucket stays deleted', (peer) =>
      this.#deleted.every((bucket) => getCatalog(peer).isDeleted(bucket)),
    );
    for (const peer of cluster.world.running) {
      const catalog = getCatalog(peer);
      const copies = [...peer.replica.core.buckets.keys()].map(parseStoredName);
      check(!copies.some((copy) => catalog.isDeleted(copy)), 'each deleted bucket is wiped');
      check(catalog.list().length === live.length, 'only the live buckets exist');
    }
    cluster.expectStatements(2 * PAGES);
  }

  measure(): Record<string, number> {
    const [peer] = this.#peers as [SimPeer];
    const statements = listStatements(peer);
    return {
      'deleted buckets': this.#deleted.length,
      'creating processes': this.#series.size,
      statements: statements.length,
      ranges: countStoredRanges(peer),
      bytes: JSON.stringify(statements).length,
      tombstones: peer.getBucket(CATALOG_BUCKET).collectable,
    };
  }
}

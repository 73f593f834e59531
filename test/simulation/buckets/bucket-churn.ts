import type { SimPeer } from '../../../simulator/sim-peer.js';
import { CATALOG_BUCKET } from '../../../src/model/base/ids.js';
import { parseBucketNumber } from '../../../src/model/placement/bucket-ids.js';
import type { BucketChange } from '../../../src/model/placement/placement-view.js';
import type { BucketDefinition } from '../../../src/model/placement/statements.js';
import { parseStoredName, toStoredName } from '../../../src/model/placement/stored-names.js';
import { type BucketCluster, check, getCatalog, listCopies, listStatements } from './bucket-cluster.js';
import { countStoredRanges } from './scenarios.js';

const BUCKETS_PER_BURST = 20;
const LIVE_BUCKETS = 4;
const RESTART_EVERY_DAYS = 2;
const REPLACE_EVERY_DAYS = 5;
/** The fourth peer returns at this interval, which is far beyond the retention time. */
const RETURN_EVERY_DAYS = 45;
/** It then outlasts its probation, so that it adopts the checkpoints that it has missed. */
const STAY_DAYS = 5;
/** A fifth peer returns on this day of each interval. It leaves on the next day, while it is on probation. */
const VISIT_DAY = 20;
const PAGES = 36;
/**
 * A secure peer keeps the summaries of each key that its trust store has not forgotten yet. A checkpoint needs
 * 32 dead keys and 64 later ones. The rest are the live keys, and those within their retention time.
 */
const MAX_SIGNERS = 110;
/** The visitor receives a checkpoint on one visit, and adopts it on the next. */
const MAX_VISITOR_SIGNERS = MAX_SIGNERS + RETURN_EVERY_DAYS / REPLACE_EVERY_DAYS;

/** Creates and deletes buckets day after day, while peers restart, are replaced and return. */
export class BucketChurn {
  readonly #cluster: BucketCluster;
  readonly #peers: SimPeer[];
  readonly #absent: SimPeer;
  readonly #visitor: SimPeer;
  /** The cutoff of the cluster's checkpoint at the start of each visit. */
  readonly #cutoffsAtVisits: number[] = [];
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
    this.#visitor = cluster.add();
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
    if (day % RETURN_EVERY_DAYS === 1 + STAY_DAYS) {
      check(this.#countSigners() <= MAX_SIGNERS, 'the summaries of forgotten keys are replaced');
      this.#cutOff(day);
    }
    if (day % RETURN_EVERY_DAYS === VISIT_DAY) this.#startVisit();
    if (day % RETURN_EVERY_DAYS === VISIT_DAY + 1) this.#endVisit();
    cluster.passDays(1);
  }

  #startVisit(): void {
    this.#cutoffsAtVisits.push(getCutoff(this.#peers[0] as SimPeer));
    if (!this.#visitor.running) this.#visitor.start();
    this.#cluster.run();
    this.#cluster.expectLive(this.#permanent);
  }

  #endVisit(): void {
    const previousCutoff = this.#cutoffsAtVisits.at(-2) ?? -1;
    check(getCutoff(this.#visitor) >= previousCutoff, 'the visitor is at most one visit behind');
    check(countSigners(this.#visitor) <= MAX_VISITOR_SIGNERS, 'the visitor replaces old summaries too');
    this.#visitor.leave();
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
    if (cluster.isSecure) cluster.evictKey(this.#pickPeer(), replaced);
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
    cluster.expectStatements((this.#countSigners() + 2) * PAGES);
  }

  #countSigners(): number {
    return Math.max(...this.#cluster.world.running.map(countSigners));
  }

  measure(): Record<string, number> {
    const [peer] = this.#peers as [SimPeer];
    const statements = listStatements(peer);
    const { trustStore } = peer.options.settings;
    return {
      'deleted buckets': this.#deleted.length,
      'creating processes': this.#series.size,
      statements: statements.length,
      ranges: countStoredRanges(peer),
      bytes: JSON.stringify(statements).length,
      tombstones: peer.getBucket(CATALOG_BUCKET).tombstones,
      ...(trustStore && {
        signers: countSigners(peer),
        'trust records': trustStore.size,
        'signers at the visitor': countSigners(this.#visitor),
      }),
    };
  }
}

const getCutoff = (peer: SimPeer): number => peer.options.settings.trustStore?.state.cutoff ?? -1;

/** The number of keys that have signed a stored statement. Without security, it is 0. */
function countSigners(peer: SimPeer): number {
  const records = peer.options.settings.trustStore?.state.all('catalog') ?? [];
  return new Set(records.map(({ by }) => by)).size;
}

/** A healthy cluster with every layout of bucket and every interface, whose peers restart and join. */
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import { type ConfigInput, type Database, openShared } from '../../../src/index.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { eventually } from '../../tools/eventually.ts';
import type { KeyKind, KeyTarget } from '../../tools/one-server/key-calls.ts';
import type { NamedStore } from '../../tools/one-server/key-history.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { HttpDataClient } from '../../torture/cluster/testbed/http-data-client.ts';

type BucketConfig = NonNullable<ConfigInput['buckets']>[string];

/** Three holders keep a majority during a restart. The fourth peer forwards its calls. */
const FIRST_RACKS = ['a', 'a', 'a', 'b'];
/** Unequal delays let a reply overtake a write. Every round trip stays below that of a far peer. */
const DELAYS_MS = [0, 1, 3, 6];
const GOSSIP_KINDS = {
  lww: 'value',
  fww: 'first value',
  counter: 'counter',
  set: 'set',
  record: 'object',
} as const;
const LAYOUTS = { plain: {}, placed: { on: ['rack=a'] }, sharded: { shards: 3, replicas: 2 } };

const BUCKETS: Record<string, BucketConfig> = {};
/** Each kind of key in each bucket that can store it. */
export const TARGETS: Omit<KeyTarget, 'key'>[] = [];
for (const [layout, placement] of Object.entries(LAYOUTS)) {
  const gossipPartner = layout === 'plain' ? 'default' : undefined;
  for (const [policy, kind] of Object.entries(GOSSIP_KINDS)) {
    const bucket = `${layout}-${policy}`;
    BUCKETS[bucket] = { policy, ...placement } as BucketConfig;
    TARGETS.push({ bucket, kind, gossipPartner });
  }
  TARGETS.push({ bucket: `${layout}-lww`, kind: 'object', gossipPartner });
  if (layout === 'sharded') continue;
  const bucket = `${layout}-leader`;
  BUCKETS[bucket] = { policy: 'leader', voters: 3, ...placement };
  const partnerBucket = layout === 'plain' ? 'placed-leader' : 'plain-leader';
  const kinds: KeyKind[] = ['value', 'object', 'counter', 'set'];
  TARGETS.push(...kinds.map((kind) => ({ bucket, kind, partnerBucket })));
}

export interface Site {
  readonly config: ConfigInput & { readonly name: string; readonly port: number };
  /** Whether the application opens this peer with `openShared`. */
  readonly isShared: boolean;
  /** The interfaces that lead only to this peer. Empty while it does not run. */
  stores: NamedStore[];
  /** Closing them stops the peer. */
  handles: Database[];
  /** It stays open through a restart. */
  client?: Database;
}

export class PlannedCluster {
  readonly sites: Site[] = [];
  readonly #fixture = new PeerFixture();
  readonly #random: Random;
  readonly #defaults: BucketConfig;
  readonly #seeds: string[] = [];
  #clusterClients: NamedStore[] = [];

  /** @param defaults are added to the config of every bucket */
  constructor(random: Random, defaults: BucketConfig) {
    this.#random = random;
    this.#defaults = defaults;
  }

  get stores(): NamedStore[] {
    return [...this.#clusterClients, ...this.sites.flatMap(({ stores }) => stores)];
  }

  async open(): Promise<void> {
    const sharedIndex = this.#random.integer(0, FIRST_RACKS.length - 1);
    for (const [index, rack] of FIRST_RACKS.entries()) await this.addSite(rack, index === sharedIndex);
    await Promise.all(this.sites.map((site) => this.start(site)));
    await this.waitUntilSettled();
    const endpoints = this.sites.map(({ config }) => `http://127.0.0.1:${config.port}`);
    const inTurn = this.#fixture.track(await connect({ endpoints, balance: 'round-robin' }));
    const preferring = this.#fixture.track(await connect({ endpoints }));
    this.#clusterClients = [
      { name: 'round-robin', db: inTurn },
      { name: 'cluster client', db: preferring },
    ];
  }

  async addSite(rack: string, isShared = false): Promise<Site> {
    const [port = 0] = await findFreePorts(1);
    const proxy = this.#fixture.track(await Proxy.to(port));
    proxy.delayMs = this.#random.pick(DELAYS_MS) ?? 0;
    const advertise = `http://127.0.0.1:${proxy.port}`;
    this.#seeds.push(advertise);
    const name = `peer${this.sites.length + 1}`;
    const buckets = Object.entries(BUCKETS).map(([bucket, config]) => [
      bucket,
      { ...config, ...this.#defaults },
    ]);
    const config = {
      name,
      port,
      advertise,
      peers: this.#seeds,
      dataDir: join(this.#fixture.folder, name),
      labels: { rack },
      buckets: Object.fromEntries(buckets) as ConfigInput['buckets'],
      log: { level: 'silent' },
    } as const;
    const site = { config, isShared, stores: [], handles: [] };
    this.sites.push(site);
    return site;
  }

  /** Like an application that knows no better, it does not wait for the peer to be ready. */
  async start(site: Site): Promise<void> {
    const { config, isShared } = site;
    const url = `http://127.0.0.1:${config.port}`;
    const db = isShared ? await openShared(config) : await this.#fixture.openWith(config);
    site.handles = isShared ? [db, await openShared(config)] : [db];
    site.client ??= this.#fixture.track(await connect(url));
    site.stores = [
      ...site.handles.map((handle) => ({
        name: `${isShared ? 'shared' : 'embedded'}@${config.name}`,
        db: handle,
      })),
      { name: `client@${config.name}`, db: site.client },
      { name: `http@${config.name}`, db: new HttpDataClient(url, undefined) },
    ];
  }

  async stop(site: Site): Promise<void> {
    site.stores = [];
    await Promise.all(site.handles.splice(0).map((handle) => handle.close()));
  }

  /** Waits until all peers are linked, no bucket moves, and each leader bucket has its voters. */
  async waitUntilSettled(): Promise<void> {
    for (const { handles, config } of this.sites) {
      const db = handles[0] as Database;
      await eventually(`${config.name} has settled`, () => this.#isSettled(db), {
        withinMs: 60_000,
        everyMs: 100,
      });
    }
  }

  async #isSettled(db: Database): Promise<boolean> {
    const links = await db.getPeers();
    const connected = links.filter(({ state }) => state === 'connected');
    if (connected.length < this.sites.length - 1) return false;
    for (const [bucket, { policy }] of Object.entries(BUCKETS)) {
      const { placement } = await db.showBucket(bucket);
      const holders = placement.flatMap((shard) => shard.holders);
      if (!holders.every(({ state, assigned }) => state === 'serving' && assigned)) return false;
      if (policy !== 'leader') continue;
      const { leader, voters, nextVoters } = await db.voters({ bucket });
      if (!leader || nextVoters || voters.length < 3) return false;
    }
    return true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.sites.map((site) => this.stop(site)));
    await this.#fixture.close();
  }
}

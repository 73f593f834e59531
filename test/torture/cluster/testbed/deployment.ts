import { randomBytes } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ConfigInput } from '../../../../src/index.ts';
import { JWT_CLAIMS, JwtSigner } from '../../../tools/jwt-signer.ts';
import type { Proxy } from '../../../tools/proxy.ts';
import { AvailabilityModel, type WorkloadCall } from '../availability.ts';
import { BucketModel } from '../model.ts';
import type { ClusterPlan, PlannedBucket, PeerChoice } from '../plan.ts';
import { type CallOutcome, HistoryRecorder } from '../recorder.ts';
import { ClientPool } from './client-pool.ts';
import { OperatedPeer } from './operated-peer.ts';
import { APPLICATION_HOST, MAX_HOSTS, POD_HOST, RoutedNetwork } from './routed-network.ts';

/** The retention time of an ageing seed. It outlasts the longest fault and the restart that follows. */
const SHORT_RETENTION_MS = 15_000;
/** The test tries dead tokens all the time, from the address of the application. */
const AGEING_LIMITS = { failuresPerSecond: 1000 };
/** With these intervals, tombstones are collected and buckets move within one step. */
const FAST_GOSSIP = {
  durableWatermarkIntervalMs: 300,
  dialBackoffMs: [100, 500],
  antiEntropyMs: [500, 2000],
} as const;
/** All peers share one machine, whose load must not cause elections. */
const SLOW_ELECTIONS = { heartbeatMs: 200, electionTimeoutMs: 1000 };
const JWT_SETTINGS = { ...JWT_CLAIMS, grants: ['read,write default:users/{sub}/*'] };

/** One lifetime of a bucket. A bucket that is created again gets a new object. */
export interface LiveBucket extends PlannedBucket {
  readonly model: BucketModel;
  /** True from the moment at which an operator begins to delete the bucket. */
  isDeleted: boolean;
  /** True once an operator has changed the placement, which may then differ from the `layout`. */
  isRelocated: boolean;
}

interface CallTarget extends WorkloadCall {
  readonly bucket: LiveBucket;
  /** The errors with which the call may lose against a concurrent call on the same key. */
  readonly conflictCodes?: readonly string[];
}

/** The peers, buckets and clients of one seed. */
export class Deployment {
  readonly plan: ClusterPlan;
  readonly folder = mkdtempSync(join(tmpdir(), 'rumeur-cluster-test-'));
  readonly network = new RoutedNetwork();
  readonly recorder = new HistoryRecorder();
  readonly availability = new AvailabilityModel();
  readonly jwtSigner = new JwtSigner();
  readonly clients: ClientPool;
  peers: OperatedPeer[] = [];
  buckets: LiveBucket[] = [];
  readonly #secretFile = join(this.folder, 'secret');
  readonly #jwtKeyFile = join(this.folder, 'jwt.pub');
  #pod: OperatedPeer | undefined;
  #nextHost = APPLICATION_HOST + 1;

  constructor(plan: ClusterPlan) {
    this.plan = plan;
    this.clients = new ClientPool(plan, this.recorder);
    writeFileSync(this.#secretFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    writeFileSync(this.#jwtKeyFile, this.jwtSigner.pem);
  }

  get permanentPeers(): OperatedPeer[] {
    return this.peers.filter((peer) => !peer.isTemporary);
  }

  get sharedPeer(): OperatedPeer | undefined {
    return this.peers.find((peer) => peer.shared);
  }

  get freeHosts(): number {
    return MAX_HOSTS - this.#nextHost;
  }

  /** Configures new peers. The caller starts them. */
  addPeers(planned: readonly PeerChoice[]): OperatedPeer[] {
    const added = planned.map((peer) => {
      const host = peer.isEmbedded ? APPLICATION_HOST : this.#nextHost++;
      return new OperatedPeer(this, host, this.#buildConfig(peer));
    });
    this.peers.push(...added);
    for (const peer of added) {
      // No peer dials a temporary peer, so it needs every address.
      const listsAll = this.plan.listsAllPeers || peer.isTemporary;
      const seeds = listsAll
        ? this.permanentPeers
        : this.permanentPeers.slice(0, this.permanentPeers.indexOf(peer));
      peer.configure({ peers: seeds.map(({ url }) => url) });
    }
    return added;
  }

  /** Configures a temporary peer that ends within its step, and is therefore not among `peers`. */
  configurePod(): OperatedPeer {
    const config = this.#buildConfig({ rack: 'pods', isTemporary: true, isEmbedded: false });
    const peers = this.permanentPeers.map(({ url }) => url);
    this.#pod = new OperatedPeer(this, POD_HOST, { ...config, peers });
    return this.#pod;
  }

  toLabels(rack: string): Record<string, string> {
    return this.plan.hasZones ? { rack, zone: rack } : { rack };
  }

  #buildConfig({ rack, isTemporary }: PeerChoice): Partial<ConfigInput> {
    const { isSecure, isAgeing, hasDiscovery, hasPartialView, hasDefaultTimers, workloads } = this.plan;
    const buckets: Record<string, NonNullable<ConfigInput['buckets']>[string]> = {};
    for (const { name, policy, layout, voterCount = this.plan.voters } of this.plan.buckets) {
      if (layout !== 'config') continue;
      buckets[name] = policy === 'leader' ? { policy, voters: voterCount } : { policy };
    }
    return {
      ...(isSecure && { cluster: { secretFile: this.#secretFile } }),
      ...(workloads.includes('jwt') && { security: { jwt: { ...JWT_SETTINGS, keyFile: this.#jwtKeyFile } } }),
      ...(isAgeing && { limits: AGEING_LIMITS }),
      buckets,
      labels: this.toLabels(rack),
      temporary: isTemporary,
      gossip: {
        discovery: hasDiscovery,
        ...(hasPartialView && { fullMeshMaxPeers: 2, activeViewSize: 3 }),
        ...(!hasDefaultTimers && FAST_GOSSIP),
        ...(isAgeing && { evictAfterMs: SHORT_RETENTION_MS }),
      },
      ...(!hasDefaultTimers && { handoverTimeoutMs: 2000, leader: SLOW_ELECTIONS }),
    };
  }

  async removePeer(peer: OperatedPeer): Promise<void> {
    this.peers = this.peers.filter((other) => other !== peer);
    await peer.stop('SIGKILL');
    await this.clients.disconnectFrom(peer);
  }

  /** Call it when a fault affects these proxies. It marks the peers that the application reaches through them. */
  markDisturbed(proxies: readonly Proxy[]): void {
    for (const peer of this.peers.filter(({ isProcess }) => isProcess)) {
      const route = this.network.listBetween(APPLICATION_HOST, peer.host);
      if (route.some((proxy) => proxies.includes(proxy))) peer.isDisturbed = true;
    }
  }

  addBucket(planned: PlannedBucket): void {
    this.buckets.push({ ...planned, model: new BucketModel(), isDeleted: false, isRelocated: false });
  }

  listBuckets(policies: readonly PlannedBucket['policy'][]): LiveBucket[] {
    return this.buckets.filter(({ policy }) => policies.includes(policy));
  }

  /** Makes and records one call of a workload. */
  call<T>(target: CallTarget, text: string, send: () => Promise<T>): Promise<CallOutcome<T>> {
    const { feature, client, bucket, conflictCodes = [] } = target;
    const features = [feature, client.kind, bucket.policy, bucket.layout];
    if (this.plan.isSecure) features.push('secure');
    if (client.peer?.isTemporary) features.push('temporary');
    const mayFailWith = (code: string): boolean => bucket.isDeleted || conflictCodes.includes(code);
    const findBrokenPromise = (code: string): string | undefined =>
      this.availability.findBrokenPromise(target, code);
    const call = { text: `${client.name} ${bucket.name} ${text}`, features, mayFailWith, findBrokenPromise };
    return this.recorder.call(call, send);
  }

  async close(): Promise<void> {
    await this.clients.disconnectAll();
    await Promise.all(this.peers.map((peer) => peer.stop('SIGKILL')));
    await this.#pod?.stop('SIGKILL');
    await this.network.close();
  }
}

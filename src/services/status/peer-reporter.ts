import type { PeerInfo } from '../../contract/schemas/status.js';
import type { PeerReport, ReportedLeader } from '../../contract/types/peer-report.js';
import { listStoredNames, toUserName } from '../../model/placement/stored-names.js';
import { type Access, ALL_KEYS, CLUSTER, type Keys, SOME_KEY } from '../../model/security/grant.js';
import type { Engine } from '../../runtime/engine.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import { toDisplayName } from './display-names.js';
import type { Readiness } from './health-checker.js';

const MAX_REPORTED_PEERS = 64;
/** How long probes without a list of peers reuse one summary. Its cost grows with the number of peers. */
const SUMMARY_TTL_MS = 100;

/** The digits that describe the shards of a bucket. */
const SERVED = '1';
const NOT_SERVED = '0';

interface Permissions {
  isAllowed(access: Access, bucket: string, keys: Keys): boolean;
}

type Summary = Required<Pick<PeerReport, 'zone' | 'isServing' | 'known' | 'reachable' | 'peers'>> & {
  /** `shards` has one digit for each shard: 1 if this peer serves it, and otherwise 0. */
  readonly copies: readonly (readonly [bucket: string, shards: string])[];
};

/**
 * Lists the peers that this peer reaches, for a report that may have room for only some. The neighbours come
 * first, because only they have authenticated addresses. The others start at a random peer.
 */
function listReachable(rows: readonly PeerInfo[], isPartialView: boolean): PeerInfo[] {
  const neighbours = rows.filter(({ state }) => state === 'connected');
  // A peer reaches the others only through a neighbour. It receives no news of them while it has none.
  if (neighbours.length === 0) return [];
  // In a full mesh, a live peer without a link cannot be dialled.
  if (!isPartialView) return neighbours;
  const others = rows.filter(({ state }) => state === 'alive');
  const start = Math.floor(Math.random() * others.length);
  return [...neighbours, ...others.slice(start), ...others.slice(0, start)];
}

/**
 * Builds the replies to the probes of library clients. A report needs no grant. It reveals the ids and
 * addresses of the peers, and names only the buckets that the caller may use.
 */
export class PeerReporter {
  readonly #engine: Engine;
  readonly #name: string;
  readonly #consensus: ConsensusService;
  readonly #readHealth: () => Readiness;
  #cached: { readonly summary: Summary; readonly until: number } | undefined;

  constructor(name: string, engine: Engine, consensus: ConsensusService, readHealth: () => Readiness) {
    this.#name = name;
    this.#engine = engine;
    this.#consensus = consensus;
    this.#readHealth = readHealth;
  }

  report(auth: Permissions, listsPeers: boolean): PeerReport {
    const clockMs = performance.now();
    if (!this.#cached || listsPeers || clockMs > this.#cached.until) {
      this.#cached = { summary: this.#summarize(), until: clockMs + SUMMARY_TTL_MS };
    }
    const { peers, copies: placed, ...summary } = this.#cached.summary;
    const mayUse = (bucket: string): boolean =>
      auth.isAllowed('write', toUserName(bucket), SOME_KEY) ||
      auth.isAllowed('read', toUserName(bucket), SOME_KEY);
    const usable = placed.filter(([bucket]) => mayUse(bucket));
    const copies = usable.filter(([, shards]) => shards.includes(SERVED));
    const forwarded = usable.filter(([, shards]) => shards.includes(NOT_SERVED)).map(([bucket]) => bucket);
    const leaders = new Map<string, ReportedLeader>();
    for (const [stored, { state }] of this.#consensus.buckets) {
      if (!mayUse(stored)) continue;
      const { leader, presumedLeader, term } = state.leadership;
      const likelyLeader = leader ?? presumedLeader;
      leaders.set(toDisplayName(this.#engine.placement, stored), {
        id: likelyLeader?.id ?? null,
        term,
      });
    }
    const lockBucket = this.#consensus.findDefaultName();
    return {
      id: this.#engine.peerId,
      ...(auth.isAllowed('read', CLUSTER, ALL_KEYS) && { name: this.#name }),
      clockMs,
      ...summary,
      leaders: Object.fromEntries(leaders),
      ...(lockBucket !== undefined && leaders.has(lockBucket) && { lockBucket }),
      ...(copies.length > 0 && { copies: Object.fromEntries(copies) }),
      ...(forwarded.length > 0 && { forwarded }),
      ...(listsPeers && { peers, identity: this.#engine.inspector.describeCluster() }),
    };
  }

  #summarize(): Summary {
    const { inspector, placement, peerId } = this.#engine;
    const { store, sync } = this.#readHealth();
    // Without a bucket, this finds only the errors that affect the whole peer.
    const writeError = inspector.findWriteError('', undefined);
    const rows = inspector.peers().filter(({ temporary }) => !temporary);
    const reachable = new Set(listReachable(rows, inspector.isPartialView));
    const unreachable = rows.filter((row) => !reachable.has(row));
    const peers = [...reachable, ...unreachable].flatMap((row) => {
      const { id, url } = row;
      if (id === null) return [];
      const isReachable = reachable.has(row);
      const authenticatedUrl = isReachable ? inspector.findAuthenticatedUrl(row) : undefined;
      return { id, url: isReachable ? url : null, authenticatedUrl, zone: placement.getLabels(id)['zone'] };
    });
    return {
      zone: placement.getLabels(peerId)['zone'],
      isServing: store === undefined && sync === undefined && writeError === undefined,
      // Both counts include this peer.
      known: 1 + rows.length,
      reachable: 1 + reachable.size,
      peers: peers.slice(0, MAX_REPORTED_PEERS),
      copies: this.#listCopies(),
    };
  }

  #listCopies(): Summary['copies'] {
    const { placement } = this.#engine;
    return placement.catalog.list().flatMap((definition) => {
      const storedNames = listStoredNames(definition);
      const serving = storedNames.map((shard) => placement.getCopyState(shard) === 'serving');
      const firstServed = storedNames.find((_, i) => serving[i]);
      const shard = firstServed ?? storedNames[0];
      if (shard === undefined || !placement.isPlaced(shard)) return [];
      const digits = serving.map((isServing) => (isServing ? SERVED : NOT_SERVED)).join('');
      return [[toDisplayName(placement, shard), digits] as const];
    });
  }
}

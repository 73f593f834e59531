import { withIdempotencyKey } from '../../src/contract/shared-arguments.ts';
import { getVersion } from '../../src/model/renewals-and-invalidations.ts';
import type { BucketName } from '../../src/model/base/ids.ts';
import type { FieldChange, LocalOp, WriteContext } from '../../src/model/write-op.ts';
import { buildReadContext } from '../../src/model/policies/client-causal-context.ts';
import { toSetMemberKey } from '../../src/model/policies/set.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import { buildPeerUrl, type World } from '../../simulator/world.ts';
import { pad } from './plan/batches.ts';
import type {
  PlanAction,
  BatchWrite,
  Idempotent,
  NetworkFault,
  PeerFault,
  PlannedPeer,
  Setup,
  Ttl,
  Write,
} from './plan/plan.ts';

/** Executes the actions of a plan. Skips actions that plan reduction has made impossible. */
export class PlanExecutor {
  readonly #world: World;
  readonly #setup: Setup;
  readonly #contexts = new Map<string, WriteContext>();
  /** Number of executed actions, by name. */
  readonly done = new Map<string, number>();

  constructor(world: World, setup: Setup) {
    this.#world = world;
    this.#setup = setup;
  }

  execute(action: PlanAction): void {
    const isDone = 'bucket' in action ? this.#write(action) : this.#injectFault(action);
    if (isDone) this.done.set(action.do, (this.done.get(action.do) ?? 0) + 1);
  }

  join(as: PlannedPeer): void {
    // In a reduced plan, a seed peer may not exist.
    const own = this.#world.peers.length;
    const seeds = as.seeds.map((index) => (index < own ? index : 0));
    this.#world.addPeer(buildPeerOptions({ ...as, seeds }, this.#setup));
  }

  #write(action: { peer: number; bucket: string } & Idempotent & (Write | BatchWrite)): boolean {
    const peer = this.#world.peers[action.peer];
    const name = action.bucket as BucketName;
    if (!peer?.running) return false;
    if (action.do === 'read') {
      peer.inspect(() => {
        this.#contexts.set(buildSlotKey(name, action), buildReadContext(peer.view.get(name, action.key)));
      });
      return true;
    }
    if (action.do === 'batch') {
      const { isAwake } = peer;
      const ops = action.writes.flatMap((write) => {
        const op = this.#buildOp(write, name, peer);
        return op ? pad(op, write, action.padding) : [];
      });
      peer.take({
        kind: 'writes',
        writes: [{ bucket: name, ops: withIdempotencyKey(ops, action.idempotencyKey) }],
      });
      return isAwake;
    }
    const op = this.#buildOp(action, name, peer);
    // Do not count a write that is submitted to a paused process, because the process may crash before it
    // handles the write.
    const { isAwake } = peer;
    if (op) peer.write(name, { ...op, ...buildIdempotencyOptions(action) });
    return op !== undefined && isAwake;
  }

  #buildOp(action: Exclude<Write, { do: 'read' }>, name: BucketName, peer: SimPeer): LocalOp | undefined {
    const { key } = action;
    switch (action.do) {
      case 'set': {
        const value = this.#setup.policies[name] === 'record' ? buildObject(action.n) : buildValue(action.n);
        return { key, value, ...buildValueExpiry(action.n) };
      }
      case 'patch':
        // A peer may have another policy for the bucket, and the checks of amendments know no patch under `lww`.
        if (peer.getPolicyName(name) !== 'record') return undefined;
        return { key, patch: listFieldChanges(action.n), maxBytes: Infinity };
      case 'delete':
        return { key, value: null };
      case 'incr':
        return { key, increment: action.by, ...this.#buildExpiry(action.ttl) };
      case 'touch':
        return { key, touch: true, ...this.#buildExpiry(action.ttl) };
      case 'invalidate': {
        let op: LocalOp | undefined;
        peer.inspect(() => {
          const [current] = peer.view.get(name, key);
          if (!current?.value || !['lww', 'record'].includes(peer.getBucket(name).policy.name)) return;
          const { writerId, seq, stamp } = getVersion(current);
          op = { key, invalidates: { writerId, seq, stamp } };
        });
        return op;
      }
      case 'sadd':
        return { key: toSetMemberKey(key, action.member), value: 'true' };
      case 'srem':
        return { key: toSetMemberKey(key, action.member), value: null };
      case 'resolve': {
        const context = this.#contexts.get(buildSlotKey(name, action));
        if (!context) return undefined;
        const value = action.n === null ? null : buildValue(action.n);
        return { key, value, context };
      }
    }
  }

  #buildExpiry(ttl: Ttl | undefined): { expiresAt?: number; ttlMs?: number } {
    if (!ttl) return {};
    const now = Math.ceil(this.#world.time);
    const expiries = { expired: PAST, short: now + SHORT_TTL_MS, hour: now + 3_600_000, long: FUTURE };
    // Also set `ttlMs`. As in production, the peer compares `ttlMs`, not the expiry time, when it matches a
    // retry to its original request.
    // Any number that differs between the kinds of TTL serves that purpose.
    const ttlMs = Object.keys(expiries).indexOf(ttl);
    return { expiresAt: expiries[ttl], ttlMs };
  }

  #injectFault(action: ({ peer: number } & PeerFault) | NetworkFault): boolean {
    if (!('peer' in action)) return this.#injectNetworkFault(action);
    const peer = this.#world.peers[action.peer];
    return peer !== undefined && this.#injectPeerFault(peer, action);
  }

  #injectPeerFault(peer: SimPeer, fault: PeerFault): boolean {
    const { running } = peer;
    switch (fault.do) {
      case 'start':
        if (!running) peer.start();
        return !running;
      case 'crash':
        if (running) peer.crash(fault);
        return running;
      case 'leave':
        if (running) peer.leave();
        return running;
      case 'diskFull':
        peer.disk.full = fault.how;
        return running;
      case 'wipe':
        peer.wipe();
        peer.start();
        return true;
      case 'corrupt':
        return peer.corrupt(fault.position, fault.length);
      case 'backUp':
        peer.backUp();
        return true;
      case 'restore':
        if (!peer.restore(fault.unnoticed)) return false;
        peer.start();
        return true;
      case 'skew':
        peer.options.skewMs = fault.ms;
        return true;
      case 'stop':
        peer.stop(fault.forMs);
        return running;
      case 'slow':
        peer.slowDown(fault.everyMs, fault.forMs);
        return running;
      case 'evict':
        return running && this.#evict(peer, fault.other);
      case 'addPeer':
        peer.request({ kind: 'addPeer', url: buildPeerUrl(fault.other) });
        return running;
      case 'dialTwice':
        return this.#world.network.dialTwice(peer, buildPeerUrl(fault.other));
      case 'compare':
        peer.request({ kind: 'fetchVectors', scope: 'neighbours' });
        return running;
    }
  }

  #evict(peer: SimPeer, other: number): boolean {
    const id = this.#world.peers[other]?.replica.peerId;
    if (id !== undefined) peer.request({ kind: 'evict', target: id });
    return id !== undefined;
  }

  #injectNetworkFault(fault: NetworkFault): boolean {
    const { network, peers } = this.#world;
    switch (fault.do) {
      case 'breakLink':
        return network.breakLink(fault.link);
      case 'halfOpen':
        return network.halfOpen(fault.link, fault.side);
      case 'lag':
        return network.lag(fault.link, fault.ms, fault.forMs);
      case 'cut':
        for (const [from, to] of fault.directions) {
          const a = peers[from];
          const b = peers[to];
          if (a && b) network.partitionOneWay(a, b, fault.how);
        }
        return fault.directions.length > 0;
      case 'heal':
        network.heal();
        return true;
      case 'resetClocks':
        for (const peer of peers) peer.options.skewMs = 0;
        return true;
      case 'join':
        this.join(fault.as);
        return true;
    }
  }
}

function buildIdempotencyOptions({ idempotencyKey, ifAbsent }: Idempotent) {
  const options: { idempotencyKey?: string; ifVersion?: null } = {};
  if (idempotencyKey !== undefined) options.idempotencyKey = idempotencyKey;
  if (ifAbsent) options.ifVersion = null;
  return options;
}

const buildSlotKey = (name: BucketName, { slot, key }: { slot: number; key: string }): string =>
  `${name} ${slot} ${key}`;

/**
 * `PAST` is an expiry time before the start of every run, and `FUTURE` is one after the end of every run.
 * Both are in milliseconds since 1970.
 */
const PAST = 1;
const FUTURE = 3e15;

const SHORT_TTL_MS = 3000;

/** Gives every fourth value a TTL. Half of those have already expired. */
function buildValueExpiry(n: number): { expiresAt?: number } {
  if (n % 8 === 0) return { expiresAt: PAST };
  if (n % 4 === 0) return { expiresAt: FUTURE };
  return {};
}

const buildValue = (n: number): string => JSON.stringify(`v${n}`);

function buildPeerOptions(planned: PlannedPeer, setup: Setup): Partial<SimPeerOptions> {
  const { durableWatermarkIntervalMs, evictAfterMs, deltaChunkBytes, idempotencyBytes = 2 ** 27 } = setup;
  const { discovery, durable, flushMs, busyMs, policies, seeds } = planned;
  return {
    peers: seeds.map(buildPeerUrl),
    discovery,
    durable,
    flushMs,
    busyMs,
    policies,
    settings: { durableWatermarkIntervalMs, evictAfterMs, deltaChunkBytes, idempotencyBytes },
  };
}

const FIELDS = 4;

/** Sets one field, and removes another. */
const listFieldChanges = (n: number): FieldChange[] => [
  [`f${n % FIELDS}`, buildValue(n)],
  [`f${(n + 1) % FIELDS}`, null],
];

const buildObject = (n: number): string => `{"same":true,"f${n % FIELDS}":${buildValue(n)}}`;

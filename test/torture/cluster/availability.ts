/** Derives from the placement and the current step which calls must succeed although the cluster is not healthy. */
import type { BucketDetails, Leadership } from '../../../src/index.ts';
import { findShard } from '../../../src/model/base/find-shard.ts';
import type { OperatorActionName, PlannedBucket, PlannedStep } from './plan.ts';
import type { PooledClient } from './testbed/client-pool.ts';
import type { OperatedPeer } from './testbed/operated-peer.ts';

/** The calls of these workloads need only the peer of their client, unless they have `acks` or a condition. */
const LOCAL_FEATURES = ['values', 'ttls', 'tags', 'ephemeral', 'counters', 'visible', 'call-order'];
/** A condition ends in this way if a fault hits its deciding peer. */
const UNDECIDED = ['OUTCOME_UNKNOWN', 'CATCHING_UP'];
const PLANNED_CHANGES: readonly OperatorActionName[] = ['restart', 'restart-leader', 'decommission'];

/** The names of the permanent peers that have a role in a bucket. */
export interface BucketRoles {
  /** One list for each shard. */
  readonly holders: readonly (readonly string[])[];
  /** Empty unless the policy is `leader`. */
  readonly voters: readonly string[];
  readonly leader: string | undefined;
}

export async function readRoles(
  permanentPeers: readonly OperatedPeer[],
  bucket: string,
): Promise<BucketRoles> {
  const { admin } = permanentPeers[0] as OperatedPeer;
  const names = permanentPeers.map(({ name }) => name);
  const { placement, policy } = await admin.send<BucketDetails>('GET', `/buckets/${bucket}`);
  const holders = placement.map((shard) =>
    names.filter((name) => shard.holders.some((holder) => holder.name === name)),
  );
  if (policy !== 'leader') return { holders, voters: [], leader: undefined };
  const { voters, leader } = await admin.send<Leadership>('GET', '/voters', { bucket });
  return { holders, voters: voters.map(({ name }) => name), leader: leader?.name };
}

/** @param group the names of peers that reach each other */
export function hasHolder({ holders }: BucketRoles, group: readonly string[], key: string): boolean {
  const shard = holders.length === 1 ? 0 : findShard(key, holders.length);
  return group.some((name) => holders[shard]?.includes(name));
}

/** A bucket without voters needs no quorum. */
export function hasQuorum({ voters }: BucketRoles, group: readonly string[]): boolean {
  if (voters.length === 0) return true;
  return voters.filter((name) => group.includes(name)).length > voters.length / 2;
}

export interface WorkloadCall {
  readonly feature: string;
  readonly isCondition?: boolean;
  readonly client: PooledClient;
  readonly bucket: PlannedBucket & { readonly isRelocated: boolean };
}

export class AvailabilityModel {
  step: PlannedStep | undefined;
  /** By bucket name, as of the last checkpoint. */
  #roles = new Map<string, BucketRoles>();
  #peers: readonly OperatedPeer[] = [];

  /** Call it at each checkpoint. */
  async settle(peers: readonly OperatedPeer[], buckets: readonly PlannedBucket[]): Promise<void> {
    const permanentPeers = peers.filter((peer) => !peer.isTemporary);
    this.#roles = new Map();
    for (const { name } of buckets) this.#roles.set(name, await readRoles(permanentPeers, name));
    this.#peers = permanentPeers;
    for (const peer of peers) peer.isDisturbed = false;
  }

  /** Returns the promise that a call has broken by failing with this code, if any. */
  findBrokenPromise(call: WorkloadCall, code: string): string | undefined {
    if (code === 'QUORUM_NOT_REACHED') return undefined;
    if (call.client.peer?.isDisturbed) return undefined;
    const isUndecided = call.isCondition && UNDECIDED.includes(code);
    if (this.#isLocal(call) && !isUndecided) return 'failure at a holder';
    if (this.#outlastsPlannedChange(call)) return 'failure in a planned change';
    return undefined;
  }

  /** A holder serves its gossip buckets, whatever has happened to the other peers. */
  #isLocal({ feature, client: { peer }, bucket }: WorkloadCall): boolean {
    if (!peer || bucket.policy === 'leader' || !LOCAL_FEATURES.includes(feature)) return false;
    if (bucket.layout === 'config' && !bucket.isRelocated) return true;
    // Other actions can move the bucket.
    if (this.step?.action !== 'wait') return false;
    return this.#roles.get(bucket.name)?.holders.every((names) => names.includes(peer.name)) ?? false;
  }

  #outlastsPlannedChange({ feature, client, bucket }: WorkloadCall): boolean {
    const { step } = this;
    if (!step || step.fault || step.takeover || !PLANNED_CHANGES.includes(step.action)) return false;
    // These calls use a connection of their own, which may lead only to the stopped peer.
    if (feature === 'reconnects' || feature === 'cache') return false;
    if (!client.peer && client.kind !== 'cluster-client') return false;
    const running = this.#peers.filter((peer) => !peer.isDisturbed).map(({ name }) => name);
    const isServed = (roles: BucketRoles | undefined): boolean => {
      if (!roles || !hasQuorum(roles, running)) return false;
      return roles.holders.every((names) => names.some((name) => running.includes(name)));
    };
    // A transaction also needs other buckets.
    if (feature === 'transactions') return [...this.#roles.values()].every(isServed);
    return isServed(this.#roles.get(bucket.name));
  }
}

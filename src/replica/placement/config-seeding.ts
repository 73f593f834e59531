import { findMissingTtlStatement } from '../../model/placement/bucket-ttl.ts';
import {
  type ConfigBucket,
  describeConfigDifference,
  needsDefinition,
  toConfigRef,
} from '../../model/placement/config-buckets.ts';
import { matchesSelectors } from '../../model/placement/selectors.ts';
import type { BucketDefinition, TtlStatement } from '../../model/placement/statements.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { findOutdatedPeer } from '../core/outdated-peers.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';
import { createDefinition } from './bucket-changes.ts';
import type { PlacementState } from './placement-state.ts';

const CHECK_MS = 100;
const IDLE_CHECK_MS = 1_000;
/**
 * How long a peer that has just started waits for a neighbour, and for the member records of that neighbour.
 */
const CONNECT_WAIT_MS = 5_000;

/**
 * Defines the config buckets that have `on` or `shards`, unless the cluster has defined them already. Only a
 * peer that matches `on` does so, because it starts the first copy. It also states their default TTLs.
 */
export class ConfigSeeding {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  /** The system bucket that carries the statements. */
  readonly #source: BucketState;
  /** The config buckets that this process will not define, because they contradict an existing bucket. */
  readonly #refused = new Set<string>();
  #startedAt: number | undefined;
  #definitionsDueAt = 0;
  #ttlsDueAt = 0;

  constructor(core: ReplicaCore, state: PlacementState, catalog: BucketState) {
    this.#core = core;
    this.#state = state;
    this.#source = catalog;
  }

  get nextWakeAt(): number {
    return Math.min(this.#definitionsDueAt, this.#ttlsDueAt);
  }

  /** Returns the TTL statements to add now. If the caller fails to add one, it is returned again. */
  takeDueTtls(turn: Turn): TtlStatement[] {
    if (turn.now < this.#ttlsDueAt) return [];
    const state = this.#state;
    const missing = [...state.configured].flatMap(
      ([name, bucket]) => findMissingTtlStatement(state.catalog, name, bucket) ?? [],
    );
    if (missing.length === 0 || this.#core.isRetiring) {
      this.#ttlsDueAt = Infinity;
      return [];
    }
    // The statement would make the other upgraded peers refuse their writes too.
    const mustWait = findOutdatedPeer(this.#core) !== undefined;
    const due = mustWait ? [] : missing.filter(({ name }) => !state.contradictsPlainBucket(name));
    this.#ttlsDueAt = turn.now + (due.length > 0 ? CHECK_MS : IDLE_CHECK_MS);
    return this.#knowsCluster(turn) ? due : [];
  }

  /** Returns the definitions to add now. If the caller fails to add one, it is returned again. */
  takeDue(turn: Turn): BucketDefinition[] {
    if (turn.now < this.#definitionsDueAt) return [];
    const core = this.#core;
    const missing = [...this.#state.configured].filter(([name, bucket]) => this.#isMissing(name, bucket));
    const labels = this.#state.getLabels(core.self.peer);
    const due = missing.filter(([, bucket]) => matchesSelectors(bucket.on ?? [], labels));
    // In a secure cluster, an invitation may give this peer matching labels later.
    const awaited = core.options.trustStore ? missing : due;
    if (awaited.length === 0 || core.options.temporary || core.isRetiring) {
      this.#definitionsDueAt = Infinity;
      return [];
    }
    const delayMs = due.length > 0 ? CHECK_MS : IDLE_CHECK_MS;
    this.#definitionsDueAt = turn.now + delayMs;
    if (!this.#knowsCluster(turn)) return [];
    const accepted: typeof due = [];
    for (const [name, bucket] of due) {
      const contradiction = describeConfigDifference(this.#state, name, bucket);
      if (contradiction === undefined) accepted.push([name, bucket]);
      else this.#refuse(turn, name, contradiction);
    }
    return accepted.map(([name, bucket]) => {
      const voters = typeof bucket.voters === 'number' ? bucket.voters : undefined;
      return createDefinition(core, turn.wall, { ...bucket, ...toConfigRef(name, bucket), voters });
    });
  }

  /** Whether a config bucket still waits for its definition. */
  #isMissing(name: string, bucket: ConfigBucket): boolean {
    const { catalog } = this.#state;
    if (!needsDefinition(bucket) || this.#refused.has(name)) return false;
    if (catalog.find(name).length > 0) return false;
    // A delete is permanent, even if the config still lists the bucket.
    return !catalog.isDeleted(toConfigRef(name, bucket));
  }

  /** A definition is permanent. One that contradicts an existing bucket would disable it at every peer. */
  #refuse(turn: Turn, bucket: string, message: string): void {
    this.#refused.add(bucket);
    turn.log('warn', 'bucket-config-ignored', message, { bucket });
  }

  /** Whether this peer has the catalog and the members of a neighbour, or has no neighbour to wait for. */
  #knowsCluster({ now }: Turn): boolean {
    const { isRecovered, members, addresses } = this.#core;
    this.#startedAt ??= now;
    const hasWaited = now - this.#startedAt >= CONNECT_WAIT_MS;
    const { name } = this.#source;
    const links = activeLinks(this.#core).filter(({ shared }) => shared.has(name));
    if (!isRecovered) return false;
    if (links.length === 0) {
      const isAlone = !members.hasOthers && !addresses.expectsOthers;
      return hasWaited || isAlone;
    }
    const isSynced = links.some(
      (link) => link.completeVectors.has(name) && findMissingDots(link, this.#source).size === 0,
    );
    if (!isSynced) return false;
    return members.hasOthers || hasWaited;
  }
}

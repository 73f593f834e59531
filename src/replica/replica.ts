import type { BucketName, PeerId, SessionId } from '../model/base/ids.js';
import { Random } from '../model/base/random.js';
import type { RecentMap } from '../model/base/lru-map.js';
import { findLargest, TableRegistry } from '../model/base/table-registry.js';
import type { PolicyName } from '../model/policies/policy.js';
import { AddressBook } from '../protocol/address-book.js';
import { MAX_ORIGINS, PROTOCOL_MAX, PROTOCOL_MIN } from '../protocol/limits.js';
import type { StoredState } from './state/batch.js';
import { type Bucket, openBucket } from './core/bucket.js';
import { Clock } from './core/clock.js';
import { type Core, newCounters, NOBODY, type ReplicaOptions } from './core/core.js';
import { Deltas } from './anti-entropy/deltas.js';
import { IdempotencyTable } from './state/idempotency-table.js';
import { MAX_FORGOTTEN } from './state/recent-tombstones.js';
import { Links } from './overlay/links.js';
import type { Parting } from './overlay/last-seen-state.js';
import type { Liveness } from './overlay/suspicions.js';
import type { Members } from './membership/members.js';
import { Retention } from './membership/retention.js';
import type { Broadcast } from './broadcast/broadcast-strategy.js';
import { MemoryPressure } from './core/memory-pressure.js';
import { isMesh } from './core/mesh.js';
import { News } from './broadcast/broadcast.js';
import { Plumtree } from './broadcast/plumtree.js';
import { OwnDelay } from './core/pause-detector.js';
import { Parts } from './core/parts.js';
import { Receiver } from './sync/receiver.js';
import { Reconciliation } from './repair/repair.js';
import { RetiredWriters } from './retired/retired-writers.js';
import type { Input, Now, Step } from './core/step.js';
import { Trace } from './trace/trace.js';
import { Turn } from './core/turn.js';
import type { View } from './core/store-view.js';
import { Quorums } from './ephemeral/quorums.js';
import { ScatterGather } from './ephemeral/scatter-gather.js';
import { Topics } from './ephemeral/topics.js';
import { Waves } from './ephemeral/ephemeral-broadcast.js';
import { Writes } from './writes/writes.js';
import type { Assembly } from './consensus/raft-group.js';
import type { LeaderOptions } from './consensus/group-context.js';
import { Leaders } from './consensus/consensus.js';
import { TRUST_BUCKET } from '../model/security/names.js';
import { MAX_RECORDS } from '../model/security/trust-store.js';
import { Admission } from './admission/admission.js';

export interface BucketSettings {
  readonly policy: PolicyName;
  /** Of a bucket with a leader: canonical urls of its first voters, and whether followers forward writes. */
  readonly voters?: readonly string[] | undefined;
  readonly forward?: boolean | undefined;
}

export interface ReplicaSettings extends ReplicaOptions {
  readonly cluster: string;
  readonly buckets: Readonly<Record<string, BucketSettings>>;
  readonly leader: Pick<LeaderOptions, 'heartbeatMs' | 'electionTimeoutMs'>;
  /** Canonical urls of the config's peers. */
  readonly peers: readonly string[];
  readonly addresses: number;
  /**
   * Makes what decides where news goes; default: broadcast trees.
   * @param isMesh whether all peers that are known are probably linked to each other
   */
  readonly broadcast?: (isMesh: () => boolean) => Broadcast;
}

const plumtree = (isMesh: () => boolean): Broadcast => new Plumtree(isMesh);

/**
 * The whole of a peer's logic as a deterministic state machine: `handle(input, now)` gives the step to perform. It does
 * no I/O and knows no timers; the same inputs, times and seed give the same steps.
 *
 * A step's batch must be committed to the store behind `view` before the next call.
 */
export class Replica {
  readonly core: Core;
  readonly trace = new Trace();
  /** The buckets that have a leader. */
  readonly assemblies: ReadonlyMap<BucketName, Assembly>;
  readonly #links: Links;
  readonly #retention: Retention;
  readonly #parts: Parts;
  readonly #receiver: Receiver;

  /**
   * @param stored what the store held when it was opened
   * @param seed 128 bits from a secure source: origins, sessions and jitter are drawn from them
   */
  constructor(
    settings: ReplicaSettings,
    stored: StoredState,
    view: View,
    seed: readonly [number, number, number, number],
  ) {
    const core = openCore(settings, stored, view, new Random(seed));
    const broadcast = (settings.broadcast ?? plumtree)(() => !core.isCrowded && isMesh(core));
    const waves = new Waves(core);
    const leaders = new Leaders(
      core,
      stored,
      (bucket) => leaderOptions(settings, bucket),
      (peer) => this.liveness.isSuspect(peer),
    );
    this.core = core;
    registerCoreTables(core, settings);
    this.assemblies = leaders.assemblies;
    this.#links = new Links(core);
    this.#retention = new Retention(core, stored.members);
    this.#parts = new Parts([
      this.#links,
      new RetiredWriters(core),
      // Before all that sends writes: a new link hears first under which founding they are.
      ...(leaders.assemblies.size > 0 ? [leaders] : []),
      new Deltas(core),
      new News(core, broadcast),
      new Reconciliation(core),
      this.#retention,
      new Writes(core),
      waves,
      new Topics(core, waves),
      new Quorums(core, waves),
      new ScatterGather(core),
      new MemoryPressure(core),
      this.trace,
      ...admissionOf(core),
    ]);
    this.#receiver = new Receiver(core, this.#parts);
  }

  /** The peers that tombstones wait for. */
  get members(): Members {
    return this.#retention.members;
  }

  /** Who is suspected of being gone, and who is held for down. */
  get liveness(): Liveness {
    return this.#links.suspicions;
  }

  /** What was known of peers when their last links ended. */
  get partings(): Pick<RecentMap<PeerId, Parting>, 'get'> {
    return this.#links.partings;
  }

  /** Whether there are too many peers to be linked to all. */
  get isCrowded(): boolean {
    return this.core.isCrowded;
  }

  /** How many links are wanted, if not one to each. */
  get activeView(): { readonly min: number; readonly max: number } | undefined {
    const { least, degree } = this.#links.views;
    return this.core.isCrowded ? { min: least, max: degree } : undefined;
  }

  get peerId(): PeerId {
    return this.core.self.peer;
  }

  handle(input: Input, now: Now): Step {
    const { core } = this;
    const { origin } = core;
    const { last } = core.clock;
    const turn = new Turn(now, core.view, core.counters, this.#parts.tell);
    core.delay.handling(now.mono);
    this.#parts.begin(turn);
    if (input.kind === 'received')
      for (const message of input.messages) this.#receiver.receive(turn, message);
    else if (input.kind === 'wake') this.#parts.wake(turn);
    else this.#parts.input(turn, input);
    this.#parts.end(turn);
    const wakeAt = this.#parts.nextWakeAt(now.mono);
    core.delay.handled(wakeAt);
    return turn.finish(wakeAt, {
      clock: core.clock.last === last ? undefined : core.clock.last,
      origin: core.origin === origin ? undefined : core.origin,
      addresses: core.addresses.takeChanges(),
    });
  }
}

function registerCoreTables({ tables, buckets, addresses }: Core, settings: ReplicaSettings): void {
  const findLargestBucket = (readSize: (bucket: Bucket) => number): number =>
    findLargest(buckets.values(), readSize);
  tables.register('writers', MAX_ORIGINS, () => findLargestBucket(({ vector }) => vector.size));
  tables.register('collected_tombstones', MAX_FORGOTTEN, () =>
    findLargestBucket(({ forgotten }) => forgotten.size),
  );
  tables.register('addresses', settings.addresses, () => addresses.size);
  const { register } = settings;
  if (register) tables.register('trust_records', MAX_RECORDS, () => register.records.length);
}

function admissionOf(core: Core): Admission[] {
  const [{ register }, bucket] = [core.options, core.buckets.get(TRUST_BUCKET)];
  return register && bucket ? [new Admission(core, register, bucket)] : [];
}

function leaderOptions({ leader, buckets, peers }: ReplicaSettings, bucket: BucketName): LeaderOptions {
  const { voters, forward = false } = buckets[bucket] ?? {};
  return { ...leader, forward, founders: voters ?? peers, areNamed: voters !== undefined };
}

function openCore(settings: ReplicaSettings, stored: StoredState, view: View, random: Random): Core {
  const backoff = { ownUrl: settings.url, capacity: settings.addresses, backoffMs: settings.dialBackoffMs };
  const founders = Object.values(settings.buckets).flatMap(({ voters = [] }) => voters);
  return {
    options: settings,
    self: {
      peer: stored.peerId,
      session: random.id() as SessionId,
      cluster: settings.cluster,
      protocol: [PROTOCOL_MIN, PROTOCOL_MAX],
    },
    random,
    view,
    clock: new Clock(stored.clock, settings.maxClockDriftMs),
    delay: new OwnDelay(),
    buckets: openBuckets(settings, stored),
    links: new Map(),
    addresses: new AddressBook(
      [...settings.peers, ...founders, ...(settings.register?.inviters ?? [])],
      stored.addresses,
      backoff,
      random,
    ),
    counters: newCounters(),
    idempotency: new IdempotencyTable(settings.idempotencyBytes),
    tables: new TableRegistry(),
    origin: stored.origin,
    burnt: undefined,
    members: NOBODY,
    memory: 'ok',
    isCrowded: false,
    flushes: 0,
    isWhole: !stored.isPartial,
  };
}

const openBuckets = ({ buckets, register }: ReplicaSettings, stored: StoredState): Map<BucketName, Bucket> =>
  new Map(
    Object.entries<BucketSettings>(
      register ? { [TRUST_BUCKET]: { policy: 'fww' }, ...buckets } : buckets,
    ).map(([name, { policy }]) => {
      const bucket = name as BucketName;
      return [bucket, openBucket(bucket, policy, stored.buckets.get(bucket))];
    }),
  );

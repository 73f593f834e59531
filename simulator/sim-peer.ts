import type { Entry } from '../src/model/entry.ts';
import { type BucketName, DEFAULT_BUCKET, type WriterId, type PeerId } from '../src/model/base/ids.ts';
import type { Random } from '../src/model/base/random.ts';
import type { LocalOp } from '../src/model/write-op.ts';
import type { PolicyName } from '../src/model/policies/policy.ts';
import type { BucketState } from '../src/replica/core/bucket-state.ts';
import { Replica } from '../src/replica/replica.ts';
import type {
  ReplicaInput,
  LocalWrite,
  LogEvent,
  ReplicaReply,
  Effects,
} from '../src/replica/core/inputs-and-effects.ts';
import type { StoreView } from '../src/replica/state/store-interface.ts';
import type { Salvage } from '../src/storage/log/salvage.ts';
import { SimTimer } from './sim-timer.ts';
import { type DiskCorruption, SimDisk, type FileCopy } from './disk/sim-disk.ts';
import { DurableState } from './disk/durable-state.ts';
import type { AnnouncementCache, FrameCache } from './shared-caches.ts';
import { SimInbox } from './sim-inbox.ts';
import { SimMemoryStore } from './sim-memory-store.ts';
import {
  type AcknowledgedWrite,
  listAcknowledged,
  DEFAULTS,
  type InjectedBugs,
  buildReplicaSettings,
  type SimPeerOptions,
} from './sim-peer-options.ts';
import { SimLog, type SimStore } from './sim-store.ts';
import type { SimNetwork, NetworkObserver } from './sim-network.ts';

/** A timer never fires exactly on time, so virtual time always advances. */
const MIN_TIMER_DELAY_MS = 0.01;

/** Hooks for checks and measurements. A hook may throw, but must not change the state of the simulation. */
export interface SimObserver extends NetworkObserver<SimPeer> {
  /** Called after a process has started and before it handles any event. */
  started?(peer: SimPeer): void;
  /** Called just before the replica handles an event. */
  handling?(peer: SimPeer, input: ReplicaInput): void;
  /**
   * Called after the replica has handled an event and committed the changes to the store, but before the
   * resulting messages are sent.
   */
  handled?(peer: SimPeer, input: ReplicaInput, step: Effects): void;
  /** Called when writes are acknowledged to their callers. */
  acknowledged?(peer: SimPeer, writes: readonly AcknowledgedWrite[]): void;
  /** Called after a byte range of the peer's disk has been corrupted. */
  corrupted?(peer: SimPeer, corruption: DiskCorruption): void;
  /** Called after the peer's disk has been wiped or restored from a backup. */
  diskReplaced?(peer: SimPeer): void;
}

/** The part of `World` that a peer uses. */
interface PeerHost {
  readonly now: number;
  readonly time: number;
  readonly peers: readonly SimPeer[];
  readonly policies: Readonly<Record<string, PolicyName>>;
  readonly network: SimNetwork<SimPeer>;
  readonly frames: FrameCache;
  readonly announcements: AnnouncementCache;
  readonly observer: SimObserver;
  tainted: boolean;
  steps: number;
  stream(name: string): Random;
  at(at: number, run: () => void): void;
  after(delayMs: number, run: () => void): void;
}

/** A simulated peer. It consists of a replica and a store. The store loses its unflushed data in a crash. */
export class SimPeer {
  readonly url: string;
  /** Index in `World.peers`. */
  readonly index: number;
  readonly options: SimPeerOptions;
  running = false;
  /** True if the store was rolled back to a backup without the peer detecting it. */
  tainted = false;
  /** Incremented at each start and stop, to discard events meant for an earlier process. */
  incarnation = 0;
  /** The total number of bytes sent, including those sent before a restart. */
  bytesSent = 0;
  store!: SimStore;
  replica!: Replica;
  readonly disk = new SimDisk();
  /** The store metadata that would survive a power loss. */
  readonly durableState = new DurableState(this.disk);
  readonly logEvents: LogEvent[] = [];
  injectedBugs: InjectedBugs = {};
  readonly #world: PeerHost;
  readonly #random: Random;
  #copy: ReadonlyMap<string, FileCopy> | undefined;
  readonly #timer: SimTimer;
  /** True if the store has failed and the process is about to end. */
  #hasFailed = false;
  #lastRequest = 0;
  /** An iterator over the batches recovered from a corrupted store. */
  #salvaged: ReturnType<Salvage['listParts']> | undefined;
  readonly #inbox: SimInbox;

  constructor(world: PeerHost, url: string, options: Partial<SimPeerOptions>) {
    this.#world = world;
    this.url = url;
    this.index = world.peers.length;
    this.#random = world.stream(url);
    this.options = { ...DEFAULTS, ...options };
    this.#inbox = new SimInbox(world, (input) => this.#handle(input));
    this.#timer = new SimTimer(world, () => this.take({ kind: 'wake' }));
  }

  getPolicyName(name: BucketName): PolicyName | undefined {
    return this.options.policies[name] ?? this.#world.policies[name];
  }

  getBucket(name: BucketName): BucketState {
    const bucket = this.replica.core.buckets.get(name);
    if (!bucket) throw new Error(`${this.url} has no bucket '${name}'`);
    return bucket;
  }

  /** The default bucket. */
  get bucket(): BucketState {
    return this.getBucket(DEFAULT_BUCKET);
  }

  /** A view of the writes that the store currently holds. */
  get view(): StoreView {
    return this.store.view;
  }

  /** Starts a process on the existing disk. After an unclean stop, the peer gets a new writer id. */
  start(): void {
    const random = this.#random;
    this.disk.full = undefined;
    this.store = this.#openStore();
    const seedWords = [random.uint32(), random.uint32(), random.uint32(), random.uint32()] as const;
    const { initial } = this.store;
    this.replica = new Replica(
      buildReplicaSettings(this.url, this.options, this.#world.policies),
      this.injectedBugs.opened?.(initial) ?? initial,
      this.view,
      seedWords,
    );
    this.injectedBugs.replica?.(this.replica);
    this.#salvaged = this.store.salvage()?.listParts(this.replica.core.buckets);
    this.running = true;
    this.incarnation++;
    this.inspect(() => this.#world.observer.started?.(this));
    this.take({ kind: 'wake' });
    this.#salvageMore();
  }

  /**
   * Submits the next batch of writes that were salvaged from a corrupted store. In a real peer,
   * src/runtime/replay-salvage.ts does this.
   */
  #salvageMore(): void {
    if (!this.#salvaged) return;
    let next;
    try {
      next = this.#salvaged.next();
    } catch (error) {
      // Reading the corrupted store can reveal more corruption, which ends the simulated process. Recovery
      // continues after the peer restarts.
      if (this.#hasStoreFailed()) return;
      throw error;
    }
    if (!next.done) {
      this.take({ kind: 'salvage', request: ++this.#lastRequest, ...next.value });
      return;
    }
    this.#salvaged = undefined;
    this.store.forgetSalvage();
    this.take({ kind: 'salvaged' });
  }

  /** Whether the peer has a working store, and has finished salvaging any data from a corrupted store. */
  get isRecovered(): boolean {
    return this.running && !this.#hasFailed && this.#salvaged === undefined;
  }

  #openStore(): SimStore {
    if (this.options.openStore) return this.options.openStore();
    const random = this.#random;
    const newId = (): string => random.id();
    if (this.options.light) {
      return new SimMemoryStore({ peerId: newId() as PeerId, writerId: newId() as WriterId });
    }
    if (!this.options.durable) this.#wipeDisk();
    const schedule = {
      after: (delayMs: number, run: () => void) => this.#world.after(delayMs, run),
      flushMs: () => random.integer(...this.options.flushMs),
    };
    return new SimLog(this.disk, schedule, {
      limits: this.options.logLimits,
      newId,
      keepsWriterId: this.injectedBugs.keepsWriterId === true,
      onFailure: () => this.#failed(),
    });
  }

  #wipeDisk(): void {
    this.disk.wipe();
    this.durableState.reset();
  }

  /**
   * Handles a store failure, which may occur while the replica is handling an event. Like a real peer, the
   * simulated peer restarts immediately unless the disk is full.
   */
  #failed(): void {
    const { incarnation } = this;
    this.#hasFailed = true;
    this.#world.after(0, () => {
      if (this.incarnation !== incarnation) return;
      this.crash({ kept: 1 });
      if (!this.disk.full) this.start();
    });
  }

  /**
   * Corrupts `length` bytes of the log.
   * @param position offset as a fraction (0 to 1) of all flushed log bytes
   */
  corrupt(position: number, length: number): boolean {
    const corruption = this.disk.corrupt(position, length);
    if (corruption) this.#world.observer.corrupted?.(this, corruption);
    return corruption !== undefined;
  }

  /** Restarts the peer and reads every entry, so that the peer detects any corruption. */
  checkDisk(): void {
    if (!this.disk.isCorrupted) return;
    if (this.running) this.crash({ kept: 1 });
    this.start();
    try {
      for (const { name, vector } of this.replica.core.buckets.values()) {
        for (const [writerId] of vector.entries()) {
          for (const entry of this.view.dots(name, writerId, 1, Number.MAX_SAFE_INTEGER, 'rising')) {
            readAll(entry);
          }
        }
        // The scan above may reuse a frame that an inspection has cached. Reads by key go to the disk.
        for (const cell of this.view.cells(name, {})) cell.forEach(readAll);
      }
    } catch (error) {
      if (!this.#hasFailed) throw error;
    }
  }

  /**
   * Runs the `look` callback with simulated corruption turned off, so that a test's own reads do not trigger
   * corruption recovery.
   */
  inspect(look: () => void): void {
    this.disk.isInspected = true;
    look();
    this.disk.isInspected = false;
  }

  /**
   * Simulates a power loss. `kept` is the fraction (0 to 1) of the unflushed data that survives, oldest
   * first.
   */
  crash({ kept = 0, silent = false } = {}): void {
    this.#end();
    this.disk.losePower(this.disk.full ? 0 : kept);
    this.#world.network.sever(this, silent);
  }

  /** Shuts down cleanly: notifies the neighbours, flushes and exits. */
  leave(): void {
    this.resume();
    this.take({ kind: 'leave' });
    // A full disk may have crashed the process during the shutdown.
    if (!this.running) return;
    this.store.close();
    this.#end();
    this.#world.network.hangUp(this);
  }

  #end(): void {
    this.store.end();
    this.running = false;
    this.incarnation++;
    this.#timer.stop();
    this.#hasFailed = false;
    this.#inbox.end();
  }

  /** Crashes the process and deletes its data directory. */
  wipe(): void {
    if (this.running) this.crash();
    this.#wipeDisk();
    this.#world.observer.diskReplaced?.(this);
  }

  /** Backs up the durable contents of the disk, for `restore`. */
  backUp(): void {
    this.#copy = this.disk.copy();
  }

  /**
   * Replaces the disk contents with the backup.
   * @param unnoticed if true, the peer does not detect the rollback and keeps the writer id from the backup.
   *   The peer may then give a new write the same version as an earlier write.
   * @returns false if there is no backup
   */
  restore(unnoticed: boolean): boolean {
    const copy = this.#copy;
    if (!copy || !this.options.durable) return false;
    if (this.running) this.crash();
    this.disk.restore(copy, unnoticed);
    this.durableState.reset();
    if (unnoticed) {
      this.tainted = true;
      this.#world.tainted = true;
    }
    this.#world.observer.diskReplaced?.(this);
    return true;
  }

  /** Pauses the process, like SIGSTOP. Incoming events are queued until the process resumes. */
  stop(forMs: number): void {
    this.#inbox.stop(forMs);
  }

  /** Whether the peer handles incoming events immediately instead of queuing them. */
  get isAwake(): boolean {
    return this.running && this.#inbox.isAwake;
  }

  /**
   * Slows the process down for `forMs`. During that time, the process handles its queued events only once
   * every `everyMs`.
   */
  slowDown(everyMs: number, forMs: number): void {
    this.#inbox.slowDown(everyMs, forMs);
  }

  /** Ends a pause or a slowdown. */
  resume(): void {
    this.#inbox.resume();
  }

  take(input: ReplicaInput): void {
    if (this.running && !this.#hasFailed) this.#inbox.take(input);
  }

  /** Any store access can set the field. A method keeps TypeScript from assuming that it is unchanged. */
  #hasStoreFailed(): boolean {
    return this.#hasFailed;
  }

  #handle(input: ReplicaInput): void {
    if (this.#hasStoreFailed()) return;
    const { now, time, observer } = this.#world;
    this.#world.steps++;
    observer.handling?.(this, input);
    let step: Effects;
    try {
      step = this.replica.handle(input, { mono: now, wall: time + this.options.skewMs });
      if (step.persist) {
        const batch = this.injectedBugs.commit?.(step.persist) ?? step.persist;
        this.store.commit(batch);
      }
    } catch (error) {
      // If the store failed while the replica was handling this event, the error is expected and the process
      // is about to end.
      if (this.#hasStoreFailed()) return;
      throw error;
    }
    this.inspect(() => observer.handled?.(this, input, step));
    const writes = input.kind === 'writes' ? input.writes : [];
    this.#perform(step, writes);
  }

  #perform(step: Effects, writes: readonly LocalWrite[]): void {
    const { network } = this.#world;
    this.#acknowledge(step, writes);
    if (step.replies.some(isSalvageReply)) this.store.whenFlushed(() => this.#salvageMore());
    for (const { link, bytes } of step.sends) network.send(this, link, bytes);
    for (const { link, reason } of step.closes) network.close(this, link, reason);
    for (const url of step.dials) network.dial(this, url);
    if (step.logEvents.length > 0) this.logEvents.push(...step.logEvents);
    const lateMs = MIN_TIMER_DELAY_MS + this.#random.float() * this.options.busyMs;
    this.#timer.set(step.wakeAt, lateMs);
  }

  /**
   * Waits until all committed changes are flushed, and then acknowledges the writes. If the replica asked to
   * be notified of the flush, this method also sends the replica a `flushed` event.
   */
  #acknowledge({ writeOutcomes: outcomes = [], flushMark }: Effects, writes: readonly LocalWrite[]): void {
    const written = outcomes.flatMap((outcome, i) => listAcknowledged(outcome, writes[i]));
    const hasWrites = written.length > 0;
    const isEarly = this.injectedBugs.acknowledgesEarly === true;
    if (hasWrites && isEarly) this.#world.observer.acknowledged?.(this, written);
    const hasWaitingWrites = hasWrites && !isEarly;
    const notify = (): void => {
      if (hasWaitingWrites && this.options.durable) this.#world.observer.acknowledged?.(this, written);
      if (flushMark !== undefined) this.take({ kind: 'flushed', mark: flushMark });
    };
    if (this.injectedBugs.reportsFlushEarly) this.#world.after(0, notify);
    else if (hasWaitingWrites || flushMark !== undefined) this.store.whenFlushed(notify);
  }

  /**
   * Submits several writes to the replica as a single `ReplicaInput`, as a real peer does for simultaneous
   * writes.
   */
  write(bucket: BucketName, ...ops: readonly LocalOp[]): void {
    this.take({ kind: 'writes', writes: ops.map((op) => ({ bucket, ops: [op] })) });
  }

  set(key: string, value: string): void {
    this.setAll([key], value);
  }

  setAll(keys: readonly string[], value: string): void {
    this.write(DEFAULT_BUCKET, ...keys.map((key) => ({ key, value: JSON.stringify(value) })));
  }

  delete(key: string): void {
    this.write(DEFAULT_BUCKET, { key, value: null });
  }

  /** Submits an administrative request. */
  request(
    input:
      | { kind: 'addPeer'; url: string }
      | { kind: 'removePeer' | 'evict'; target: string }
      | { kind: 'fetchVectors'; scope: 'neighbours' },
  ): void {
    this.take({ ...input, request: ++this.#lastRequest });
  }

  hasLogged(event: string): boolean {
    return this.logEvents.some((logEvent) => logEvent.event === event);
  }
}

const isSalvageReply = ({ outcome }: ReplicaReply): boolean =>
  !(outcome instanceof Error) && outcome.kind === 'salvaged';

/** Forces an entry's lazily loaded fields to be read from the disk. */
const readAll = ({ value, context, meta }: Entry): unknown => [value, context, meta];

import { RumeurError, toRumeurError } from '../model/base/errors.js';
import type { BucketName } from '../model/base/ids.js';
import type { Durability } from '../config/config.js';
import type { LeaderCommand } from '../model/consensus/proposal.js';
import { type LocalOp, estimateOpSize } from '../model/write-op.js';
import type { Replica } from '../replica/replica.js';
import type {
  CellUpdate,
  Delivery,
  ReplicaInput,
  LogEvent,
  Now,
  OpResult,
  ReceivedMessage,
  Step,
  WriteOutcome,
} from '../replica/core/inputs-and-effects.js';
import type { Store } from '../storage/store.js';
import type { Transport } from '../net/transport.js';
import { DiskBacklog } from './disk-backlog.js';
import { buildSlowDiskEvent, stalledError } from './disk-log-events.js';
import { Inbox, PendingRequests, type ReplicaRequest, type ReplyTo } from './loop-queues.js';
import type { MemoryMonitor } from './memory-monitor.js';

/** What was asked of a peer that has been closed. */
export const closedError = (): RumeurError =>
  new RumeurError('CLOSED', 'this peer has been closed', { hint: 'open it again' });

/** A wake is put off no longer than that by what comes in meanwhile, milliseconds. */
const OVERDUE_MS = 50;
/** How long the loop runs before timers and sockets get their turn, milliseconds. */
const SLICE_MS = 8;

/** Why nothing can be written for the time being. */
export interface Stall {
  readonly error: RumeurError;
  /** Milliseconds since 1970. */
  readonly since: number;
}

export interface LoopOptions {
  readonly durability: Durability;
  /** Unanswered writes beyond which further ones are refused with `OVERLOADED`. */
  readonly pendingWrites: number;
  /** Supplies the memory state. Without it the state stays `ok`. */
  readonly memory?: Pick<MemoryMonitor, 'state' | 'update'>;
  /** The wall clock, milliseconds since 1970. */
  readonly wallClock: () => number;
  /** @param at when its turn began, by the wall clock: before anybody else has heard of it from us */
  readonly onChange: (change: CellUpdate, at: number) => void;
  readonly onDelivery: (delivery: Delivery) => void;
  readonly onLog: (note: LogEvent) => void;
  /** The store or the replica failed: nothing more is handled. */
  readonly onFailure: (error: RumeurError) => void;
}

/**
 * Feeds inputs to the replica in order, and performs the effects of each step. Inputs that arrive in one turn
 * of the event loop share a transaction. Writes that arrive during a flush share the next flush (group
 * commit).
 */
export class ReplicaLoop {
  readonly #replica: Replica;
  readonly #storage: Store;
  readonly #options: LoopOptions;
  readonly #requests: PendingRequests;
  readonly #backlog: DiskBacklog;
  #transport: Transport | undefined;
  readonly #inbox = new Inbox({
    pause: (link) => this.#transport?.pause(link),
    resume: (link) => this.#transport?.resume(link),
  });
  #scheduled = false;
  /** Waiting for the store to catch up. */
  #paused = false;
  #timer: NodeJS.Timeout | undefined;
  /** When the timer does: infinity where there is none. */
  #timerDueAt = Infinity;
  #wakeAt = 0;
  #wokenAt = 0;
  #failure: RumeurError | undefined;
  #stalled: Stall | undefined;
  /** Who leaves waits for that. */
  #whenIdle: (() => void) | undefined;

  constructor(replica: Replica, storage: Store, options: LoopOptions) {
    this.#replica = replica;
    this.#storage = storage;
    this.#options = options;
    this.#requests = new PendingRequests(options.pendingWrites);
    this.#requests.registerTables(replica.core.tables);
    this.#inbox.registerTables(replica.core.tables);
    this.#backlog = new DiskBacklog(storage, {
      drained: () => this.#resume(),
      slow: (ms) => this.#stall(ms),
      caughtUp: () => (this.#stalled = undefined),
    });
    // Also where nobody waits for the disk: writes that cannot get there must not be acknowledged any more.
    storage.onFailure((error) => this.fail(error));
  }

  get failure(): RumeurError | undefined {
    return this.#failure;
  }

  /** While the disk leaves a write unanswered for long, and has not failed. */
  get stalled(): Stall | undefined {
    return this.#stalled;
  }

  /** Nobody is to wait for a disk that may never answer; what is on its way may still get there. */
  #stall(ms: number): void {
    this.#options.onLog(buildSlowDiskEvent(ms));
    // Who does not wait for the disk has been answered.
    if (this.#options.durability === 'memory') return;
    const error = stalledError(ms);
    this.#stalled = { error, since: this.#options.wallClock() - ms };
    this.#requests.rejectAll(error, 'all');
    this.#inbox.endTurn();
  }

  /** Begins to dial and to keep time. */
  start(transport: Transport): void {
    this.#transport = transport;
    this.enqueue({ kind: 'wake' });
  }

  write(bucket: BucketName, ops: readonly LocalOp[]): Promise<readonly OpResult[]> {
    return this.writeAs(bucket, ops, (results) => results);
  }

  /** The same for who wants something else than the results: `read` makes it of them, without a further promise for each write. */
  writeAs<T>(
    bucket: BucketName,
    ops: readonly LocalOp[],
    read: (results: readonly OpResult[]) => T,
  ): Promise<T> {
    let bytes = 0;
    for (const op of ops) bytes += estimateOpSize(op);
    const rejection = this.#failure ?? this.#stalled?.error ?? this.#requests.checkCapacity(bytes);
    if (rejection) return Promise.reject(rejection);
    const isFirst = this.#inbox.write({ bucket, ops }, bytes);
    this.#schedule();
    return this.#requests.write(isFirst, bytes, read);
  }

  /** Resolves when the writes so far can be read, or have failed; `undefined` where none is on its way. */
  handled(): Promise<void> | undefined {
    return this.#requests.handled();
  }

  /** Asks the replica for anything but a write; `Input` tells what each question means. */
  ask<Q extends ReplicaRequest>(input: Q): Promise<ReplyTo<Q['kind']>> {
    return this.#request((request) => this.enqueue({ ...input, request }));
  }

  /** Asks the leader of a bucket, wherever it is. */
  command(bucket: BucketName, command: LeaderCommand, withinMs: number): Promise<ReplyTo<'command'>> {
    return this.#request((request) => {
      this.#inbox.command({ request, bucket, command, withinMs });
      this.#schedule();
    });
  }

  #request<T>(enqueue: (request: number) => void): Promise<T> {
    const rejection = this.#failure ?? this.#stalled?.error;
    return rejection ? Promise.reject(rejection) : (this.#requests.open(enqueue) as Promise<T>);
  }

  received(message: ReceivedMessage): void {
    if (this.#failure) return;
    this.#inbox.received(message);
    this.#schedule();
  }

  enqueue(input: ReplicaInput): void {
    if (this.#failure) return;
    this.#inbox.add(input);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled || this.#paused) return;
    this.#scheduled = true;
    setImmediate(this.#runSoon);
  }

  /** Made once: a closure where it is scheduled would cost each write its context. */
  readonly #runSoon = (): void => {
    this.#scheduled = false;
    this.#drain();
  };

  #drain(): void {
    const until = performance.now() + SLICE_MS;
    while (!this.#failure && !this.#paused) {
      const input = this.#next();
      if (!input) break;
      try {
        const now = this.#now();
        this.#perform(this.#replica.handle(input, now), now);
      } catch (error) {
        this.fail(toRumeurError(error));
        return;
      }
      // Back-pressure: the store has more to write than it should; the sockets' credits stop the other peers.
      if (this.#backlog.mustWait()) this.#paused = true;
      if (performance.now() > until) break;
    }
    if (this.#inbox.length === 0) this.#whenIdle?.();
    if (this.#inbox.length > 0 || this.#isDue()) this.#schedule();
    else this.#setTimer();
  }

  /** What has come in goes first, as it may be what is waited for; but without end it must not put off everything else. */
  #next(): ReplicaInput | undefined {
    // A new memory state overtakes the queue, which may hold more keys than the heap can.
    const state = this.#options.memory?.state ?? 'ok';
    if (state !== this.#replica.core.memory) return { kind: 'memory', state };
    const dueAt = Math.max(this.#wakeAt, this.#wokenAt);
    const isOverdue = this.#isDue() && performance.now() - dueAt > OVERDUE_MS;
    const input = (isOverdue ? undefined : this.#inbox.take()) ?? (this.#isDue() ? WAKE : undefined);
    if (input === WAKE) this.#wokenAt = performance.now();
    return input;
  }

  #now(): Now {
    return { mono: performance.now(), wall: this.#options.wallClock() };
  }

  #isDue(): boolean {
    return this.#transport !== undefined && this.#wakeAt <= performance.now();
  }

  #resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#schedule();
  }

  /** One that rings too early finds nothing due, and is set again: that is rarer than turns, of which each puts it off. */
  #setTimer(): void {
    if (this.#failure || !this.#transport || this.#timerDueAt <= this.#wakeAt) return;
    clearTimeout(this.#timer);
    const now = performance.now();
    const delay = Math.min(Math.max(1, this.#wakeAt - now), 2 ** 31 - 1);
    this.#timerDueAt = now + delay;
    this.#timer = setTimeout(() => {
      this.#timerDueAt = Infinity;
      this.#schedule();
    }, delay);
  }

  #perform(step: Step, { wall }: Now): void {
    if (step.persist) this.#backlog.commit(step.persist);
    if (step.flushMark !== undefined) this.#notifyWhenFlushed(step.flushMark);
    for (const { link, bytes } of step.sends) this.#transport?.send(link, bytes);
    for (const { link, reason } of step.closes) this.#transport?.close(link, reason);
    for (const url of step.dials) this.#transport?.dial(url);
    if (step.writeOutcomes) this.#acknowledge(step.writeOutcomes);
    for (const reply of step.replies) this.#requests.reply(reply);
    for (const change of step.changes) this.#options.onChange(change, wall);
    for (const delivery of step.deliveries ?? []) this.#options.onDelivery(delivery);
    for (const note of step.logEvents) this.#options.onLog(note);
    this.#wakeAt = step.wakeAt;
    if (step.persist) this.#options.memory?.update();
  }

  #notifyWhenFlushed(mark: number): void {
    this.#storage.flushed().then(
      () => this.enqueue({ kind: 'flushed', mark }),
      (error: unknown) => this.fail(toRumeurError(error)),
    );
  }

  /** Writes are answered when they are as durable as configured. */
  #acknowledge(written: readonly WriteOutcome[]): void {
    const group = this.#requests.answered(written);
    if (!group) return;
    const { durability } = this.#options;
    if (durability === 'memory') return this.#requests.settle(group);
    const durable = durability === 'fsync' ? this.#storage.flushed() : this.#storage.committed();
    durable.then(
      () => this.#requests.settle(group),
      (thrown: unknown) => this.fail(toRumeurError(thrown)),
    );
  }

  /**
   * Stops for good: what is in memory may be ahead of the store, so nothing may be sent or answered any more. Everybody who
   * waits hears of it now, also where the store says nothing.
   */
  fail(error: RumeurError): void {
    if (this.#failure) return;
    this.#failure = error;
    this.#stop();
    this.#inbox.clear();
    this.#whenIdle?.();
    this.#requests.rejectAll(error, 'all');
    this.#options.onFailure(error);
  }

  /** Says goodbye on every link and handles what is still queued; resolves when all of it has been performed. */
  async leave(): Promise<void> {
    if (this.#failure) return;
    await new Promise<void>((resolve) => {
      this.#whenIdle = resolve;
      this.enqueue({ kind: 'leave' });
    });
    this.#stop();
    this.#failure ??= closedError();
    this.#requests.rejectAll(this.#failure, 'unanswered');
  }

  #stop(): void {
    this.#backlog.end();
    clearTimeout(this.#timer);
    this.#wakeAt = Infinity;
  }
}

const WAKE: ReplicaInput = { kind: 'wake' };

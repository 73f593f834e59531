/*
 * The two queues of the replica loop. `Inbox` holds the inputs that the replica has not handled yet.
 * `PendingRequests` holds the callers that are waiting for a result. Both queues group writes by turn. A turn
 * is the handling of one input, which may contain many writes.
 */
import type { LinkId } from '../model/base/ids.js';
import type {
  SubmittedCommand,
  ReplicaInput,
  LocalWrite,
  ReceivedMessage,
  OpResult,
  RequestOutcome,
  ReplicaReply,
  WriteOutcome,
} from '../replica/core/inputs-and-effects.js';
import type { Transport } from '../net/transport.js';
import { findLargest, type TableRegistry } from '../model/base/table-size-metrics.js';
import { RumeurError } from '../model/base/errors.js';
import { processHeap } from './js-heap.js';

/**
 * Limits on the size of one batch of queued work (a `ReplicaInput`), which the replica handles in a single
 * transaction. A larger batch would block the event loop for too long.
 */
const MAX_TURN_BYTES = 512 * 2 ** 10;
const MAX_TURN_WRITES = 2000;
/**
 * A fixed overhead that is added to each message's size, because even a short message uses memory and time.
 */
const MESSAGE_BYTES = 256;
/**
 * All links share one main queue. This is the maximum number of bytes that one link may have in that queue.
 * Further messages wait in the link's own overflow queue.
 */
const SHARE_BYTES = MAX_TURN_BYTES;
/**
 * Reading from a link is paused when this many of its bytes are queued, and resumed when half of them have
 * been handled. A peer that obeys flow control has at most one flow-control window of push messages in
 * flight, plus eight delta chunks. With values of up to 1 MiB, that total stays below this limit.
 */
const MAX_LINK_BYTES = 16 * 2 ** 20;

/** The waiting messages of one link. */
interface LinkQueue {
  /** The total size of this link's messages in the shared main queue and in `overflow`, in bytes. */
  bytes: number;
  /** The size of this link's messages in the shared main queue, in bytes. */
  queued: number;
  /** The messages and `linkClosed` events that are waiting to enter the shared main queue, oldest first. */
  overflow: (ReceivedMessage | ReplicaInput)[];
  /** The number of `overflow` entries that have already moved to the shared main queue. */
  moved: number;
  /** Whether the transport has stopped reading from the link. */
  isPaused: boolean;
}

/** Applies back-pressure to a link. */
export type LinkBackpressure = Pick<Transport, 'pause' | 'resume'>;

/**
 * Queues the inputs for the replica, in order of arrival. Consecutive inputs of the same kind are merged.
 *
 * Each link may have only a limited number of bytes in the queue, so a busy link cannot starve the others.
 * Further messages from that link wait in an overflow queue until its earlier messages have been handled. A
 * link with more than `MAX_LINK_BYTES` waiting is paused, which bounds its memory use.
 */
export class Inbox {
  #inputs: ReplicaInput[] = [];
  /**
   * The size of the last entry in the queue, in bytes and in ops. The size determines whether more items can
   * be merged into that entry.
   */
  #turnBytes = 0;
  #turnWrites = 0;
  readonly #waiting = new Map<LinkId, LinkQueue>();
  /** The links that have a non-empty overflow queue. */
  readonly #overflowing = new Set<LinkId>();
  readonly #flow: LinkBackpressure;

  constructor(flow: LinkBackpressure) {
    this.#flow = flow;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('link_inbox_bytes', MAX_LINK_BYTES, () =>
      findLargest(this.#waiting.values(), ({ bytes }) => bytes),
    );
  }

  get length(): number {
    return this.#inputs.length + this.#overflowing.size;
  }

  add(input: ReplicaInput): void {
    // Queue `linkClosed` behind the link's overflow messages, so that it cannot overtake them.
    const overflow = input.kind === 'linkClosed' && this.#overflowing.has(input.link);
    if (overflow) this.#waiting.get(input.link)?.overflow.push(input);
    else this.#inputs.push(input);
  }

  /**
   * Queues a write.
   * @param bytes the size from `estimateOpSize`
   * @returns true if the write starts a new queue entry, or false if it joins the last entry
   */
  write(write: LocalWrite, bytes: number): boolean {
    const last = this.#inputs[this.#inputs.length - 1];
    const hasCapacity = this.#turnBytes < MAX_TURN_BYTES && this.#turnWrites < MAX_TURN_WRITES;
    if (last?.kind === 'writes' && hasCapacity) {
      (last.writes as LocalWrite[]).push(write);
      this.#turnBytes += bytes;
      this.#turnWrites += write.ops.length;
      return false;
    }
    this.#turnBytes = bytes;
    this.#turnWrites = write.ops.length;
    this.#inputs.push({ kind: 'writes', writes: [write] });
    return true;
  }

  /** Queues a command. Consecutive commands are proposed together. */
  command(command: SubmittedCommand): void {
    const last = this.#inputs.at(-1);
    if (last?.kind === 'commands' && last.commands.length < MAX_TURN_WRITES) {
      (last.commands as SubmittedCommand[]).push(command);
    } else {
      this.#inputs.push({ kind: 'commands', commands: [command] });
    }
  }

  /** Prevents the next write from being merged into the last entry in the queue. */
  endTurn(): void {
    this.#turnWrites = MAX_TURN_WRITES;
  }

  received(message: ReceivedMessage): void {
    const { link } = message;
    let waiting = this.#waiting.get(link);
    if (!waiting) {
      this.#waiting.set(link, (waiting = { bytes: 0, queued: 0, overflow: [], moved: 0, isPaused: false }));
    }
    waiting.bytes += estimateCost(message);
    if (waiting.bytes >= MAX_LINK_BYTES && !waiting.isPaused) {
      waiting.isPaused = true;
      this.#flow.pause(link);
    }
    if (waiting.queued < SHARE_BYTES && !this.#overflowing.has(link)) {
      this.#queue(message, waiting);
    } else {
      waiting.overflow.push(message);
      this.#overflowing.add(link);
    }
  }

  #queue(message: ReceivedMessage, waiting: LinkQueue): void {
    const bytes = estimateCost(message);
    waiting.queued += bytes;
    const last = this.#inputs[this.#inputs.length - 1];
    if (last?.kind === 'received' && this.#turnBytes < MAX_TURN_BYTES) {
      (last.messages as ReceivedMessage[]).push(message);
      this.#turnBytes += bytes;
    } else {
      this.#turnBytes = bytes;
      this.#inputs.push({ kind: 'received', messages: [message] });
    }
  }

  take(): ReplicaInput | undefined {
    const input = this.#inputs.shift();
    if (input?.kind === 'received') {
      for (const message of input.messages) this.#release(message);
    }
    for (const link of this.#overflowing) this.#refill(link);
    return input;
  }

  #release(message: ReceivedMessage): void {
    const waiting = this.#waiting.get(message.link);
    if (!waiting) return;
    const bytes = estimateCost(message);
    waiting.bytes -= bytes;
    waiting.queued -= bytes;
    if (waiting.isPaused && waiting.bytes <= MAX_LINK_BYTES / 2) {
      waiting.isPaused = false;
      this.#flow.resume(message.link);
    }
    if (waiting.bytes <= 0 && !this.#overflowing.has(message.link)) this.#waiting.delete(message.link);
  }

  /**
   * Moves more of a link's overflow messages into the shared main queue, once all of that link's earlier
   * messages have been handled.
   */
  #refill(link: LinkId): void {
    const waiting = this.#waiting.get(link);
    if (!waiting || waiting.queued > 0) return;
    const { overflow } = waiting;
    while (waiting.moved < overflow.length && waiting.queued < SHARE_BYTES) {
      const next = overflow[waiting.moved++] as ReceivedMessage | ReplicaInput;
      if ('kind' in next) this.#inputs.push(next);
      else this.#queue(next, waiting);
    }
    // Remove the already moved messages from `overflow` in bulk. Calling `shift` on a long array for each
    // message would cost more than handling the message.
    if (2 * waiting.moved <= overflow.length) return;
    overflow.splice(0, waiting.moved);
    waiting.moved = 0;
    if (overflow.length > 0) return;
    this.#overflowing.delete(link);
    if (waiting.bytes <= 0) this.#waiting.delete(link);
  }

  clear(): void {
    this.#inputs = [];
    this.#waiting.clear();
    this.#overflowing.clear();
  }
}

const estimateCost = ({ bytes }: ReceivedMessage): number => bytes.length + MESSAGE_BYTES;

/**
 * The maximum total size of the keys and values of pending writes, in bytes. The limit is lower if the heap
 * is smaller than 1 GiB.
 */
export const MAX_WRITE_BYTES = Math.min(64 * 2 ** 20, Math.floor(processHeap.maxBytes / 16));

type Unnumbered<I> = I extends { readonly request: number } ? Omit<I, 'request'> : never;

/** A `ReplicaInput` that expects a reply. It has no request number yet. */
export type ReplicaRequest = Unnumbered<ReplicaInput>;

/** Maps request kinds to their reply kinds. Requests that are not listed get the reply `done`. */
interface ReplyKinds {
  changeBucket: 'bucketChanged';
  verify: 'verified';
  confirm: 'confirmed';
  salvage: 'salvaged';
  recoverQuorum: 'quorumRecovered';
  command: 'commandResult';
}

export type ReplyTo<K> = Extract<
  RequestOutcome,
  { kind: K extends keyof ReplyKinds ? ReplyKinds[K] : 'done' }
>;

interface PendingRequest {
  readonly resolve: (outcome: RequestOutcome) => void;
  readonly reject: (error: RumeurError) => void;
}

/**
 * The writes that the replica handles together, as one `ReplicaInput`. They share one flush and one promise,
 * because a separate promise for each write would be too costly.
 */
export class WriteGroup {
  /** The outcomes, indexed by the position of the write in the group. */
  readonly outcomes: WriteOutcome[] = [];
  readonly settled: Promise<readonly WriteOutcome[]>;
  writes = 0;
  bytes = 0;
  /**
   * The callbacks that are waiting for these writes to become readable. The field is `undefined` once the
   * writes are readable or have failed.
   */
  readers: (() => void)[] | undefined = [];
  resolve: () => void = () => undefined;
  reject: (error: RumeurError) => void = () => undefined;

  constructor() {
    this.settled = new Promise((resolve, reject) => {
      this.resolve = () => resolve(this.outcomes);
      this.reject = reject;
    });
  }

  notifyReaders(): void {
    for (const notify of this.readers ?? []) notify();
    this.readers = undefined;
  }
}

/**
 * Tracks pending requests and writes. They wait first for the replica and then, depending on the `durability`
 * setting, for the disk.
 */
export class PendingRequests {
  readonly #maxWrites: number;
  readonly #open = new Map<number, PendingRequest>();
  /**
   * The pending write groups, oldest first. The older groups are waiting for the disk, and the newer ones for
   * the replica. New writes may still be added to the last group.
   */
  #groups: WriteGroup[] = [];
  #writes = 0;
  #bytes = 0;
  #lastRequest = 0;

  /** @param maxWrites the limit on pending writes; further writes fail with `OVERLOADED` */
  constructor(maxWrites: number) {
    this.#maxWrites = maxWrites;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('pending_writes', this.#maxWrites, () => this.#writes);
    tables.register('pending_write_bytes', MAX_WRITE_BYTES, () => this.#bytes);
  }

  /** Registers a request other than a write. @param send is called with the request number */
  register(send: (request: number) => void): Promise<RequestOutcome> {
    const request = ++this.#lastRequest;
    return new Promise((resolve, reject) => {
      this.#open.set(request, { resolve, reject });
      send(request);
    });
  }

  /** Returns the error for a write of this size, or `undefined` if there is capacity for it. */
  checkCapacity(bytes: number): RumeurError | undefined {
    const isFull = this.#writes >= this.#maxWrites;
    // A single write that is larger than `MAX_WRITE_BYTES` is accepted if no other write is pending.
    const isTooLarge = this.#bytes > 0 && this.#bytes + bytes > MAX_WRITE_BYTES;
    if (!isFull && !isTooLarge) return undefined;
    const what = isFull ? `${this.#writes} writes` : `writes of ${this.#bytes} bytes`;
    const hint = 'wait for acknowledgements and retry';
    return new RumeurError('OVERLOADED', `${what} are waiting for the disk`, { hint });
  }

  /**
   * Registers a write, and returns a promise of its result.
   * @param isFirst whether the write starts a new `ReplicaInput`, and therefore a new write group
   * @param map converts the results of the ops for the caller
   */
  write<T>(isFirst: boolean, bytes: number, map: (results: readonly OpResult[]) => T): Promise<T> {
    let group = this.#groups.at(-1);
    if (isFirst || !group) this.#groups.push((group = new WriteGroup()));
    const index = group.writes++;
    group.bytes += bytes;
    this.#writes++;
    this.#bytes += bytes;
    return group.settled.then((all) => {
      const outcome = all[index] as WriteOutcome;
      if (outcome instanceof RumeurError) throw outcome;
      return map(outcome);
    });
  }

  /**
   * Resolves when every write submitted so far has been applied or has failed. Returns `undefined` if no
   * write is pending.
   */
  whenApplied(): Promise<void> | undefined {
    const readers = this.#groups.at(-1)?.readers;
    return readers && new Promise((resolve) => void readers.push(resolve));
  }

  /**
   * Records the outcomes, in order, for the oldest write group that has no outcomes yet.
   * @returns that group, which now waits for the disk
   */
  recordOutcomes(outcomes: readonly WriteOutcome[]): WriteGroup | undefined {
    const group = this.#groups.find((one) => one.outcomes.length === 0);
    group?.outcomes.push(...outcomes);
    group?.notifyReaders();
    return group;
  }

  /** Resolves the promise of a write group once its writes have reached the configured durability. */
  settle(group: WriteGroup): void {
    if (this.#take(group)) group.resolve();
  }

  reply({ request, outcome }: ReplicaReply): void {
    const open = this.#open.get(request);
    this.#open.delete(request);
    if (outcome instanceof RumeurError) open?.reject(outcome);
    else open?.resolve(outcome);
  }

  /**
   * Rejects the pending requests and writes. A write group that the replica has not handled yet stays in the
   * list, because its outcomes will still arrive and are matched to groups by position.
   * @param which if `unanswered`, writes that are already applied and are only waiting for the disk are not
   *   rejected
   */
  rejectAll(error: RumeurError, which: 'unanswered' | 'all'): void {
    for (const group of this.#groups) {
      const isApplied = group.outcomes.length > 0;
      if (which === 'unanswered' && isApplied) continue;
      group.reject(error);
      group.notifyReaders();
      if (isApplied) this.#take(group);
    }
    for (const open of this.#open.values()) open.reject(error);
    this.#open.clear();
  }

  #take(group: WriteGroup): boolean {
    if (!this.#groups.includes(group)) return false;
    this.#groups = this.#groups.filter((other) => other !== group);
    this.#writes -= group.writes;
    this.#bytes -= group.bytes;
    return true;
  }
}

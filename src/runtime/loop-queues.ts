/*
 * The two queues of the replica loop. `Inbox` holds the inputs that the replica has not handled yet.
 * `PendingRequests` holds the callers that wait for a result. Both group the writes of one turn.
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
import { findLargest, type TableRegistry } from '../model/base/table-registry.js';
import { RumeurError } from '../model/base/errors.js';
import { processHeap } from './js-heap.js';

/** What is handled in one turn and one transaction at most: beyond, the event loop would stand still for too long. */
const MAX_TURN_BYTES = 512 * 2 ** 10;
const MAX_TURN_WRITES = 2000;
/** What a message counts for beside its bytes: it takes memory and time of its own, however short it is. */
const MESSAGE_BYTES = 256;
/** What one link may have in the queue that all share; the rest waits for its turn beside it. */
const SHARE_BYTES = MAX_TURN_BYTES;
/**
 * With so much waiting here, in bytes, a link is not read from until half of it was handled. A peer that heeds its credits
 * has less under way, with values up to a megabyte: the window for pushes and eight chunks.
 */
const MAX_LINK_BYTES = 16 * 2 ** 20;

/** What of a link waits here. */
interface LinkQueue {
  /** In the queue and behind it, in bytes. */
  bytes: number;
  /** In the queue. */
  queued: number;
  /** Behind the queue, oldest first; a message of it, or that the link is closed. */
  overflow: (ReceivedMessage | ReplicaInput)[];
  /** How many of those have moved on. */
  moved: number;
  /** It is not read from. */
  isPaused: boolean;
}

/** How to make the other side of a link wait. */
export type LinkBackpressure = Pick<Transport, 'pause' | 'resume'>;

/**
 * What waits to be handled, in the order in which it came. Inputs of one kind that come in a row become one. A link that
 * brings more than the rest has to wait for itself: each has a share of the queue, and what is beyond comes into it when
 * that was handled. So nobody waits long for what somebody else sends without end, and it takes no more memory than its
 * bound: beyond, it is left in the network.
 */
export class Inbox {
  #inputs: ReplicaInput[] = [];
  /** Bytes and operations of the last input, if it is one that grows. */
  #turnBytes = 0;
  #turnWrites = 0;
  readonly #waiting = new Map<LinkId, LinkQueue>();
  /** Links with something behind the queue. */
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
    // What the link has brought comes first.
    const overflow = input.kind === 'linkClosed' && this.#overflowing.has(input.link);
    if (overflow) this.#waiting.get(input.link)?.overflow.push(input);
    else this.#inputs.push(input);
  }

  /** @param bytes as `estimateOpSize`. @returns whether it is the first one of its turn */
  write(write: LocalWrite, bytes: number): boolean {
    const last = this.#inputs[this.#inputs.length - 1];
    const hasRoom = this.#turnBytes < MAX_TURN_BYTES && this.#turnWrites < MAX_TURN_WRITES;
    if (last?.kind === 'writes' && hasRoom) {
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

  /** Deeds that come in a row are proposed together. */
  command(asked: SubmittedCommand): void {
    const last = this.#inputs.at(-1);
    if (last?.kind === 'commands' && last.commands.length < MAX_TURN_WRITES)
      (last.commands as SubmittedCommand[]).push(asked);
    else this.#inputs.push({ kind: 'commands', commands: [asked] });
  }

  /** What is written from now on is not of one turn with what was written before. */
  endTurn(): void {
    this.#turnWrites = MAX_TURN_WRITES;
  }

  received(message: ReceivedMessage): void {
    const { link } = message;
    let waiting = this.#waiting.get(link);
    if (!waiting)
      this.#waiting.set(link, (waiting = { bytes: 0, queued: 0, overflow: [], moved: 0, isPaused: false }));
    waiting.bytes += estimateCost(message);
    if (waiting.bytes >= MAX_LINK_BYTES && !waiting.isPaused) {
      waiting.isPaused = true;
      this.#flow.pause(link);
    }
    if (waiting.queued < SHARE_BYTES && !this.#overflowing.has(link)) this.#queue(message, waiting);
    else {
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
    if (input?.kind === 'received') for (const message of input.messages) this.#release(message);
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

  /** A link of which nothing is in the queue any more gets its next share. */
  #refill(link: LinkId): void {
    const waiting = this.#waiting.get(link);
    if (!waiting || waiting.queued > 0) return;
    const { overflow } = waiting;
    while (waiting.moved < overflow.length && waiting.queued < SHARE_BYTES) {
      const next = overflow[waiting.moved++] as ReceivedMessage | ReplicaInput;
      if ('kind' in next) this.#inputs.push(next);
      else this.#queue(next, waiting);
    }
    // To take single ones out of the head of a long list would cost more than to handle them.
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

/** The limit for the keys and values of pending writes, in bytes. It is lower in a heap below 1 GiB. */
export const MAX_WRITE_BYTES = Math.min(64 * 2 ** 20, Math.floor(processHeap.maxBytes / 16));

type Unnumbered<I> = I extends { readonly request: number } ? Omit<I, 'request'> : never;

/** An input that is replied to, before it has its number. */
export type ReplicaRequest = Unnumbered<ReplicaInput>;

/** Those that are answered with more than `done`. */
interface ReplyKinds {
  verify: 'verified';
  confirm: 'confirmed';
  restore: 'restored';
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

/** Writes that are handled in one turn, and wait for one flush: to have a promise for each of them would cost more than to write them. */
export class WriteGroup {
  /** By the place of the write in the group. */
  readonly written: WriteOutcome[] = [];
  readonly settled: Promise<readonly WriteOutcome[]>;
  writes = 0;
  bytes = 0;
  /** Who wants to read what is written; `undefined` when that can be read, or nobody will ever be answered. */
  readers: (() => void)[] | undefined = [];
  resolve: () => void = () => undefined;
  reject: (error: RumeurError) => void = () => undefined;

  constructor() {
    this.settled = new Promise((resolve, reject) => {
      this.resolve = () => resolve(this.written);
      this.reject = reject;
    });
  }

  notifyReaders(): void {
    for (const notify of this.readers ?? []) notify();
    this.readers = undefined;
  }
}

/** The requests and writes that wait for the replica and then, depending on `durability`, for the disk. */
export class PendingRequests {
  readonly #maxWrites: number;
  readonly #open = new Map<number, PendingRequest>();
  /** The first ones wait for the disk, the others for the replica; the last one may still grow. */
  #groups: WriteGroup[] = [];
  #writes = 0;
  #bytes = 0;
  #last = 0;

  /** @param maxWrites writes that may wait; further ones are refused with `OVERLOADED` */
  constructor(maxWrites: number) {
    this.#maxWrites = maxWrites;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('pending_writes', this.#maxWrites, () => this.#writes);
    tables.register('pending_write_bytes', MAX_WRITE_BYTES, () => this.#bytes);
  }

  /** Opens a request that is no write. @param begin is called with its number */
  open(begin: (request: number) => void): Promise<RequestOutcome> {
    const request = ++this.#last;
    return new Promise((resolve, reject) => {
      this.#open.set(request, { resolve, reject });
      begin(request);
    });
  }

  /** Why a write of so many bytes is refused at present. */
  checkCapacity(bytes: number): RumeurError | undefined {
    const isFull = this.#writes >= this.#maxWrites;
    // A write that is larger than the bound is let through alone.
    const isTooLarge = this.#bytes > 0 && this.#bytes + bytes > MAX_WRITE_BYTES;
    if (!isFull && !isTooLarge) return undefined;
    const what = isFull ? `${this.#writes} writes` : `writes of ${this.#bytes} bytes`;
    const hint = 'wait for acknowledgements and retry';
    return new RumeurError('OVERLOADED', `${what} are waiting for the disk`, { hint });
  }

  /**
   * Waits for a write. @param isFirst whether it is the first one of its turn
   * @param read makes of what it has come to what its caller gets
   */
  write<T>(isFirst: boolean, bytes: number, read: (results: readonly OpResult[]) => T): Promise<T> {
    let group = this.#groups.at(-1);
    if (isFirst || !group) this.#groups.push((group = new WriteGroup()));
    const index = group.writes++;
    group.bytes += bytes;
    this.#writes++;
    this.#bytes += bytes;
    return group.settled.then((all) => {
      const written = all[index] as WriteOutcome;
      if (written instanceof RumeurError) throw written;
      return read(written);
    });
  }

  /** Resolves when the replica has answered the writes so far, or never will; `undefined` where it has. */
  handled(): Promise<void> | undefined {
    const readers = this.#groups.at(-1)?.readers;
    return readers && new Promise((resolve) => void readers.push(resolve));
  }

  /** The replica has answered the writes of a turn, in their order. @returns whom the disk is to be waited for */
  answered(written: readonly WriteOutcome[]): WriteGroup | undefined {
    const group = this.#groups.find((one) => one.written.length === 0);
    group?.written.push(...written);
    group?.notifyReaders();
    return group;
  }

  /** What was answered is as durable as configured. */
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
   * Those that the replica has yet to answer keep their place all the same: its answers come in the order of the writes.
   * @param which those that the replica has not answered, or those too that only lack the disk
   */
  rejectAll(error: RumeurError, which: 'unanswered' | 'all'): void {
    for (const group of this.#groups) {
      const isAnswered = group.written.length > 0;
      if (which === 'unanswered' && isAnswered) continue;
      group.reject(error);
      group.notifyReaders();
      if (isAnswered) this.#take(group);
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

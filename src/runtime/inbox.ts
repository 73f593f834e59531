import { Fifo } from '../model/base/collections.ts';
import type { LinkId } from '../model/base/ids.ts';
import { findLargest, type TableRegistry } from '../model/base/table-registry.ts';
import type {
  LocalWrite,
  SubmittedMessage,
  ReceivedMessage,
  ReplicaInput,
  SubmittedCommand,
} from '../replica/core/inputs-and-effects.ts';
import type { Transport } from '../net/transport.ts';

/**
 * Limits on the size of one batch of queued work (a `ReplicaInput`), which the replica handles in a single
 * transaction. A larger batch would block the event loop for too long.
 */
const MAX_TURN_BYTES = 512 * 2 ** 10;
const MAX_TURN_WRITES = 2000;
/**
 * A patch writes a whole value, whose size is unknown until its turn. It counts as this share of the largest value,
 * so that a turn has few patches and back-pressure can act between the turns.
 */
const PATCH_SHARE = 1 / 128;
/** Received messages are background work for the application, so their turns hold at most one full delta chunk. */
const MAX_RECEIVED_TURN_BYTES = 64 * 2 ** 10;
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
/**
 * The number of publishes in the main queue. A burst of thousands would delay the heartbeats behind it for
 * longer than an election timeout.
 */
const MAX_QUEUED_PUBLISHES = 64;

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
 * link with more than `MAX_LINK_BYTES` waiting is paused, which bounds its memory use. Local publishes have a
 * limited share and an overflow queue too.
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
  /** The number of publishes in the main queue. */
  #queuedPublishes = 0;
  #publishOverflow = new Fifo<SubmittedMessage>();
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

  /** Whether a received message is waiting. */
  get hasMessages(): boolean {
    return this.#waiting.size > 0;
  }

  add(input: ReplicaInput): void {
    // A peer that has left sends nothing more.
    if (input.kind === 'leave') this.#queuePublishes(Infinity);
    // Queue `linkClosed` behind the link's overflow messages, so that it cannot overtake them.
    const mustWait = input.kind === 'linkClosed' && this.#overflowing.has(input.link);
    if (mustWait) this.#waiting.get(input.link)?.overflow.push(input);
    else this.#inputs.push(input);
  }

  publish(message: SubmittedMessage): void {
    this.#publishOverflow.push(message);
    this.#queuePublishes(MAX_QUEUED_PUBLISHES);
  }

  #queuePublishes(limit: number): void {
    while (this.#queuedPublishes < limit) {
      const publish = this.#publishOverflow.shift();
      if (!publish) return;
      this.#queuePublish(publish);
    }
  }

  #queuePublish(publish: SubmittedMessage): void {
    this.#queuedPublishes++;
    const bytes = publish.message.length + MESSAGE_BYTES;
    const last = this.#inputs.at(-1);
    if (last?.kind === 'publish' && this.#turnBytes < MAX_TURN_BYTES) {
      (last.messages as SubmittedMessage[]).push(publish);
      this.#turnBytes += bytes;
    } else {
      this.#turnBytes = bytes;
      this.#inputs.push({ kind: 'publish', messages: [publish] });
    }
  }

  /**
   * Queues a write.
   * @param bytes the size from `estimateOpSize`
   * @param isLaterPart whether the write continues a commit across buckets, whose parts must share an entry
   * @returns true if the write starts a new queue entry, or false if it joins the last entry
   */
  write(write: LocalWrite, bytes: number, isLaterPart = false): boolean {
    let turnBytes = bytes;
    for (const op of write.ops) {
      if ('patch' in op) turnBytes += PATCH_SHARE * op.maxBytes;
    }
    const last = this.#inputs.at(-1);
    const hasCapacity = this.#turnBytes < MAX_TURN_BYTES && this.#turnWrites < MAX_TURN_WRITES;
    if (last?.kind === 'writes' && (hasCapacity || isLaterPart)) {
      (last.writes as LocalWrite[]).push(write);
      this.#turnBytes += turnBytes;
      this.#turnWrites += write.ops.length;
      return false;
    }
    this.#turnBytes = turnBytes;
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
    // `write` starts a new entry when the last one counts as full.
    this.#turnWrites = MAX_TURN_WRITES;
  }

  received(message: ReceivedMessage): void {
    const { link } = message;
    let waiting = this.#waiting.get(link);
    if (!waiting) {
      waiting = { bytes: 0, queued: 0, overflow: [], moved: 0, isPaused: false };
      this.#waiting.set(link, waiting);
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
    const last = this.#inputs.at(-1);
    if (last?.kind === 'received' && this.#turnBytes < MAX_RECEIVED_TURN_BYTES) {
      (last.messages as ReceivedMessage[]).push(message);
      this.#turnBytes += bytes;
    } else {
      this.#turnBytes = bytes;
      this.#inputs.push({ kind: 'received', messages: [message] });
    }
  }

  peek(): ReplicaInput | undefined {
    return this.#inputs[0];
  }

  take(): ReplicaInput | undefined {
    const input = this.#inputs.shift();
    if (input?.kind === 'received') {
      for (const message of input.messages) this.#release(message);
    }
    if (input?.kind === 'publish') {
      this.#queuedPublishes -= input.messages.length;
      this.#queuePublishes(MAX_QUEUED_PUBLISHES);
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
      const next = overflow[waiting.moved] as ReceivedMessage | ReplicaInput;
      waiting.moved++;
      const isLinkClosedEvent = 'kind' in next;
      if (isLinkClosedEvent) this.#inputs.push(next);
      else this.#queue(next, waiting);
    }
    // Remove the already moved messages from `overflow` in bulk. Calling `shift` on a long array for each
    // message would cost more than handling the message.
    const isMostlyMoved = waiting.moved > overflow.length / 2;
    if (!isMostlyMoved) return;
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
    this.#queuedPublishes = 0;
    this.#publishOverflow = new Fifo();
  }
}

const estimateCost = ({ bytes }: ReceivedMessage): number => bytes.length + MESSAGE_BYTES;

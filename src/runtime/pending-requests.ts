import { RumeurError } from '../model/base/errors.js';
import type { Input, OpResult, RequestOutcome, ReplicaReply, WriteOutcome } from '../replica/core/step.js';
import type { TableRegistry } from '../model/base/table-registry.js';
import { processHeap } from './js-heap.js';

/** The limit for the keys and values of pending writes, in bytes. It is lower in a heap below 1 GiB. */
export const MAX_WRITE_BYTES = Math.min(64 * 2 ** 20, Math.floor(processHeap.maxBytes / 16));

type Unnumbered<I> = I extends { readonly request: number } ? Omit<I, 'request'> : never;

/** An input that is replied to, before it has its number. */
export type ReplicaRequest = Unnumbered<Input>;

/** Those that are answered with more than `done`. */
interface ReplyKinds {
  verify: 'verified';
  confirm: 'confirmed';
  restore: 'restored';
  recoverQuorum: 'quorumRecovered';
  deed: 'ruled';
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

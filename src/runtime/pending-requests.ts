import { RumeurError } from '../model/base/errors.ts';
import type { TableRegistry } from '../model/base/table-registry.ts';
import type { RawLocalOp } from '../model/write-op.ts';
import type {
  OpResult,
  ReplicaInput,
  ReplicaReply,
  RequestOutcome,
  WriteOutcome,
} from '../replica/core/inputs-and-effects.ts';
import { processHeap } from './js-heap.ts';

/**
 * The maximum total size of the keys and values of pending writes, in bytes. The limit is lower if the heap
 * is smaller than 1 GiB.
 */
export const MAX_WRITE_BYTES = Math.min(64 * 2 ** 20, Math.floor(processHeap.maxBytes / 16));

/** Selects the types in the union `I` that have a `request` number, and removes that field from each. */
type Unnumbered<I> = I extends { readonly request: number } ? Omit<I, 'request'> : never;

/** A `ReplicaInput` that expects a reply. It has no request number yet. */
export type ReplicaRequest = Unnumbered<ReplicaInput>;

/** Maps request kinds to their reply kinds. Requests that are not listed get the reply `done`. */
interface ReplyKinds {
  changeBucket: 'bucketChanged';
  verify: 'verified';
  releaseWriterIds: 'released';
  fetchVectors: 'vectors';
  awaitCovered: 'covered';
  confirm: 'confirmed';
  salvage: 'salvaged';
  recoverQuorum: 'quorumRecovered';
  command: 'commandResult';
}

type ReplyKind<K> = K extends keyof ReplyKinds ? ReplyKinds[K] : 'done';

/** The outcome of a request of kind `K`. */
export type ReplyTo<K> = Extract<RequestOutcome, { kind: ReplyKind<K> }>;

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
  readonly settled: PromiseWithResolvers<readonly WriteOutcome[]> = Promise.withResolvers();
  writes = 0;
  bytes = 0;
  /**
   * The callbacks that are waiting for these writes to become readable. The field is `undefined` once the
   * writes are readable or have failed.
   */
  readers: (() => void)[] | undefined = [];
  /** The keys of the reads that have waited for this group. */
  readKeys: Set<string> | undefined;
  /** The ops that `#writtenKeys` lacks. Only a read adds them, so that writes alone do not pay for the set. */
  readonly unindexed: (readonly RawLocalOp[])[] = [];
  #writtenKeys: Set<string> | undefined;

  writesAny(keys: readonly string[]): boolean {
    this.#writtenKeys ??= new Set();
    for (let ops = this.unindexed.pop(); ops; ops = this.unindexed.pop()) {
      for (const { key } of ops) this.#writtenKeys.add(key);
    }
    return keys.some((key) => this.#writtenKeys?.has(key));
  }

  notifyReaders(): void {
    this.unindexed.length = 0;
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

  /** The share of the limits that the pending writes fill, from 0 to about 1. */
  get load(): number {
    return Math.max(this.#writes / this.#maxWrites, this.#bytes / MAX_WRITE_BYTES);
  }

  get hasUnappliedWrites(): boolean {
    return this.#groups.at(-1)?.readers !== undefined;
  }

  /** Whether a read of one of these keys waits for the newest group. */
  hasWaitingRead(ops: readonly RawLocalOp[]): boolean {
    const readKeys = this.#groups.at(-1)?.readKeys;
    return readKeys !== undefined && ops.some(({ key }) => readKeys.has(key));
  }

  registerTables(tables: TableRegistry): void {
    tables.register('pending_writes', this.#maxWrites, () => this.#writes);
    tables.register('pending_write_bytes', MAX_WRITE_BYTES, () => this.#bytes);
  }

  /** Registers a request other than a write. @param send is called with the request number */
  register(send: (request: number) => void): Promise<RequestOutcome> {
    this.#lastRequest++;
    const request = this.#lastRequest;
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
  write<T>(
    isFirst: boolean,
    ops: readonly RawLocalOp[],
    bytes: number,
    map: (results: readonly OpResult[]) => T,
  ): Promise<T> {
    let group = this.#groups.at(-1);
    if (isFirst || !group) {
      group = new WriteGroup();
      this.#groups.push(group);
    }
    const index = group.writes;
    group.unindexed.push(ops);
    group.writes++;
    group.bytes += bytes;
    this.#writes++;
    this.#bytes += bytes;
    return group.settled.promise.then((all) => {
      const outcome = all[index] as WriteOutcome;
      if (outcome instanceof RumeurError) throw outcome;
      return map(outcome);
    });
  }

  /**
   * Resolves when every write submitted so far has been applied or has failed. Returns `undefined` if no
   * write is pending.
   * @param keys if given, only the writes of these keys count, in any bucket
   */
  whenApplied(keys?: readonly string[]): Promise<void> | undefined {
    if (!this.hasUnappliedWrites) return undefined;
    const group = this.#groups.findLast((pending) => !keys || (pending.readers && pending.writesAny(keys)));
    const readers = group?.readers;
    if (!readers) return undefined;
    group.readKeys ??= new Set();
    for (const key of keys ?? []) group.readKeys.add(key);
    return new Promise((resolve) => {
      readers.push(resolve);
    });
  }

  /**
   * Records the outcomes, in order, for the oldest write group that has no outcomes yet.
   * @returns that group, which now waits for the disk
   */
  recordOutcomes(outcomes: readonly WriteOutcome[]): WriteGroup | undefined {
    const group = this.#groups.find((pending) => pending.outcomes.length === 0);
    group?.outcomes.push(...outcomes);
    group?.notifyReaders();
    return group;
  }

  /** Resolves the promise of a write group once its writes have reached the configured durability. */
  settle(group: WriteGroup): void {
    const wasPending = this.#take(group);
    if (wasPending) group.settled.resolve(group.outcomes);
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
      group.settled.reject(error);
      group.notifyReaders();
      if (isApplied) this.#take(group);
    }
    for (const open of this.#open.values()) open.reject(error);
    this.#open.clear();
  }

  #take(group: WriteGroup): boolean {
    const index = this.#groups.indexOf(group);
    if (index < 0) return false;
    // `rejectAll` may be iterating over the old list.
    this.#groups = this.#groups.toSpliced(index, 1);
    this.#writes -= group.writes;
    this.#bytes -= group.bytes;
    return true;
  }
}

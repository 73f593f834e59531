import type { WriterId } from '../../../../src/model/base/ids.ts';
import { type Cell, EMPTY_CELL, isPermanent } from '../../../../src/model/cell.ts';
import { dotToText } from '../../../../src/model/vector/dot.ts';
import { compareWrites, type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { atLeast } from '../../../../src/model/base/intervals.ts';
import type { LocalOp, WriteContext } from '../../../../src/model/write-op.ts';
import type { WriteContent, Policy } from '../../../../src/model/policies/policy.ts';
import { buildReadContext, hasReceived } from '../../../../src/model/policies/client-causal-context.ts';
import { type Stamp, STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

export type Writes = ReadonlySet<Entry>;

/** A replica of one bucket, reduced to the state that policies see. */
export interface ModelReplica {
  writerId: WriterId;
  firstSeq: number;
  readonly droppedUpTo: Stamp;
  written: number;
  vector: VersionVector;
  gcWatermark: VersionVector;
  cells: Map<string, Cell>;
  /**
   * The last timestamp that this replica issued. Timestamps from other replicas do not advance it, which
   * models the worst possible clocks.
   */
  clock: bigint;
}

/**
 * The result of a client's read: the causal context that the client received, and the writes that the client
 * actually saw.
 */
interface Reading {
  key: string;
  context: WriteContext;
  seen: Writes;
}

/**
 * A simplified cluster for testing policies. Replicas write through `Policy.prepare`, and exchange single
 * writes or delta chunks. For each write, the model also records which earlier writes its writer had seen.
 * Tests use that record to compute the expected result.
 */
export class ModelCluster {
  readonly policy: Policy;
  readonly replicas: ModelReplica[];
  readonly log: Entry[] = [];
  /** Maps each write to the earlier writes of the same key that its writer had seen. */
  readonly known = new Map<Entry, Writes>();
  readonly readings: Reading[] = [];
  #writerIds = 0;

  constructor(policy: Policy, replicas: number) {
    this.policy = policy;
    this.replicas = Array.from({ length: replicas }, () => ({
      writerId: this.newWriterId(),
      firstSeq: 1,
      droppedUpTo: STAMP_ZERO,
      written: 0,
      vector: new VersionVector(),
      gcWatermark: new VersionVector(),
      cells: new Map<string, Cell>(),
      clock: 0n,
    }));
  }

  newWriterId(): WriterId {
    // Generate the ids in no particular order, so that a timestamp tie is sometimes won by the older writer
    // id and sometimes by the newer one.
    const letter = 'mbxdkfzhyj'[this.#writerIds % 10] ?? 'm';
    const serial = this.#writerIds++;
    return `${letter}${String(serial).padStart(20, '0')}` as WriterId;
  }

  cell(replica: ModelReplica, key: string): Cell {
    return replica.cells.get(key) ?? EMPTY_CELL;
  }

  read(replica: ModelReplica, key: string): void {
    const cell = this.cell(replica, key);
    this.readings.push({ key, context: buildReadContext(cell), seen: this.collectSeen(cell) });
  }

  collectSeen(cell: Cell): Writes {
    return new Set(cell.flatMap((entry) => [entry, ...this.getSeenBy(entry)]));
  }

  getSeenBy(entry: Entry): Writes {
    return this.known.get(entry) ?? new Set();
  }

  /** @returns The new write, or `undefined` if the operation wrote nothing. */
  write(replica: ModelReplica, op: LocalOp, reading?: Reading): Entry | undefined {
    const cell = this.cell(replica, op.key);
    // A real peer rejects a write if the write's causal context lists earlier writes that the peer has not
    // received yet.
    if (reading && !hasReceived(reading.context, cell, replica.vector)) return undefined;
    const opWithContext = reading && 'value' in op ? { ...op, context: reading.context } : op;
    const content = this.policy.prepare(cell, opWithContext, replica);
    if (!content) return undefined;
    const entry = this.issue(replica, op.key, content);
    this.known.set(entry, this.#computeSeen(replica, entry, cell, reading));
    return entry;
  }

  #computeSeen(replica: ModelReplica, entry: Entry, cell: Cell, reading: Reading | undefined): Writes {
    // Consider only the values that are still current. If another write has replaced a value since the read,
    // that write already records the value as seen.
    if (reading) return this.collectSeen(cell.filter((held) => reading.seen.has(held)));
    if (this.policy.name !== 'counter' || !isPermanent(entry)) return this.collectSeen(cell);
    // In a counter, a new running total replaces only the earlier totals from the same writer id.
    const own = this.log.filter((other) => isPermanent(other) && other.writerId === replica.writerId);
    return new Set(own.filter((other) => other.key === entry.key && other !== entry));
  }

  issue(
    replica: ModelReplica,
    key: string,
    { value, context, meta, above = 0n as Stamp }: WriteContent,
  ): Entry {
    const seq = ++replica.written;
    const latest = replica.clock > above ? replica.clock : above;
    replica.clock = latest + 1n;
    const stamp = replica.clock as Stamp;
    const entry = sealEntry({
      writerId: replica.writerId,
      seq,
      stamp,
      key,
      value,
      ...(context ? { context } : {}),
      ...(meta ? { meta } : {}),
    });
    this.log.push(entry);
    this.receive(replica, entry);
    return entry;
  }

  /**
   * Delivers a write as a broadcast would. The replica ignores the write if its version vector already
   * includes that write.
   */
  receive(replica: ModelReplica, entry: Entry): void {
    if (replica.vector.covers(entry)) return;
    this.apply(replica, entry);
    replica.vector.add(entry.writerId, entry.seq, entry.seq);
  }

  apply(replica: ModelReplica, entry: Entry): void {
    const after = this.policy.admit(this.cell(replica, entry.key), entry);
    if (after) replica.cells.set(entry.key, after);
  }

  /**
   * Transfers one delta chunk, with the newest writes first (rules "bounded claims" and "final claim" in
   * docs/internals/replication.md).
   */
  sync(from: ModelReplica, to: ModelReplica, maxWrites: number): void {
    const missing = [...from.cells.values()].flat().filter((entry) => !to.vector.covers(entry));
    const chunk = missing.sort(compareWrites).reverse().slice(0, maxWrites);
    const claims = new VersionVector();
    for (const { writerId, seq } of chunk) claims.addAll(writerId, atLeast(from.vector.get(writerId), seq));
    for (const entry of chunk) this.apply(to, entry);
    const isFinalChunk = missing.length === chunk.length;
    to.vector.merge(isFinalChunk ? from.vector : claims);
  }

  /**
   * Garbage-collects the tombstones that all replicas have received (rules "GC consent" and "watermark
   * update"). In this model, all replicas are members and know about each other.
   */
  dropTombstones(replica: ModelReplica): void {
    const vectors = this.replicas.map(({ vector }) => vector);
    if (!vectors.every((vector) => vector.within(replica.vector))) return;
    const common = vectors.reduce((all, vector) => all.intersect(vector));
    for (const [key, cell] of replica.cells) {
      replica.cells.set(
        key,
        cell.filter((entry) => isPermanent(entry) || !common.covers(entry)),
      );
    }
    replica.gcWatermark.merge(common);
  }

  /** Delivers every write to every replica, then syncs every pair of replicas. */
  heal(): void {
    for (const replica of this.replicas) {
      for (const entry of this.log) this.receive(replica, entry);
    }
    for (let round = 0; round < 2; round++) {
      for (const from of this.replicas) {
        for (const to of this.replicas) this.sync(from, to, Infinity);
      }
    }
  }

  /**
   * Takes writes that all have the same key, and returns those that were not superseded. Write A is
   * superseded if the list contains a write B whose writer had already seen A.
   */
  unseen(entries: readonly Entry[]): Entry[] {
    return entries.filter((entry) => !entries.some((other) => this.getSeenBy(other).has(entry)));
  }

  /**
   * Returns the writes that the replica has lost. A write is lost if the replica's version vector includes it
   * but the replica does not store it. The exception is a write that was superseded, either by a stored write
   * or by a garbage-collected tombstone.
   */
  lost(replica: ModelReplica): string[] {
    const dropped = this.log.filter((entry) => !isPermanent(entry) && replica.gcWatermark.covers(entry));
    return this.log
      .filter((entry) => replica.vector.covers(entry))
      .filter((entry) => {
        const kept = [...this.cell(replica, entry.key), ...dropped.filter(({ key }) => key === entry.key)];
        return !kept.some((held) => this.#accountsFor(held, entry));
      })
      .map(dotToText);
  }

  #accountsFor(held: Entry, entry: Entry): boolean {
    return this.policy.admit([held], entry) === undefined;
  }
}

/**
 * Returns the versions of a key's stored entries, in order. Tests use the result to compare the stored
 * entries of a key.
 */
export const listDots = (cell: Cell): string[] => cell.map(dotToText);

export const fold = (policy: Policy, entries: Iterable<Entry>, start = EMPTY_CELL): Cell => {
  let cell = start;
  for (const entry of entries) cell = policy.admit(cell, entry) ?? cell;
  return cell;
};

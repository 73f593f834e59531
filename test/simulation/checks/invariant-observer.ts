import { toTextOp } from '../../../src/model/write-op.ts';
import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import { isInternalRecordKey } from '../../../src/model/idempotency-record-keys.ts';
import { getExpiry, MAX_RETENTION_MS } from '../../../src/model/ttl.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { has, type Intervals, subtract } from '../../../src/model/base/intervals.ts';
import type { MemberRecord } from '../../../src/protocol/member-records.ts';
import type { CellChange, VectorRow } from '../../../src/replica/state/store-interface.ts';
import type { ReplicaInput, Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import type { DiskCorruption } from '../../../simulator/disk/sim-disk.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { AcknowledgedWrite } from '../../../simulator/sim-peer-options.ts';
import { YEAR_2100 } from '../../../simulator/state-dump.ts';
import type { SimObserver, World } from '../../../simulator/world.ts';
import { Violation } from '../violation.ts';
import { AmendmentChecker } from './amendments.ts';
import { BatchChecker } from './batches.ts';
import { checkCell } from './cells.ts';
import { checkCollected, checkIncrement } from './expiry.ts';
import { IdempotencyChecker } from './idempotency.ts';
import { isAbove, isSameDot, OpLog } from './op-log.ts';
import { getPeerSet } from './per-peer.ts';
import { AcknowledgedWrites } from './acknowledged-writes.ts';
import { SalvageChecker } from './salvage.ts';
import { RoundChecker } from './anti-entropy-rounds.ts';
import { DeltaRequestChecker } from './delta-sessions.ts';
import { checkStore } from './stores.ts';
import {
  checkAnnouncements,
  checkTombstoneCollection,
  checkPurge,
  WatermarkChecker,
  listRemoved,
} from './tombstones.ts';
import { checkRevived, checkSameWrite, checkContext } from './writes.ts';
import { listChangedRows } from './changed-rows.ts';

/** A peer's version vectors after it processed its last event, by bucket and writer id. */
type Covered = Map<string, Intervals>;

/**
 * If the peers process more than this many events, the simulation is assumed to be in a busy loop. A normal
 * simulation needs far fewer.
 */
const MAX_TURNS = 150_000;

/**
 * The maximum number of sequence number intervals per writer id in a version vector. The limit is far above
 * any observed value.
 */
const MAX_INTERVALS = 200;

/**
 * Observes every event that any peer processes, and logs all writes. Throws a `Violation` as soon as a
 * replication invariant fails. docs/internals/replication.md explains the rules.
 */
export class InvariantObserver implements SimObserver {
  readonly log = new OpLog();
  readonly acknowledgedWrites: AcknowledgedWrites;
  /**
   * Writer ids that stayed in use after an undetected rollback. Their sequence numbers may have been reused.
   */
  readonly reusedWriterIds = new Set<WriterId>();
  /** Number of checks performed, by name. */
  readonly checkCounts = new Map<string, number>();
  readonly #world: World;
  readonly #covered = new Map<SimPeer, Covered>();
  readonly #members = new Map<SimPeer, Map<PeerId, MemberRecord>>();
  /** For each peer, the writes that a repair purged. A write is identified by its bucket and version. */
  readonly #purged = new Map<SimPeer, Set<string>>();
  /** The peers that announced writes as stored and later lost those writes, at least temporarily. */
  readonly corruptedPeers = new Set<SimPeer>();
  /** The tombstones that any peer has garbage-collected, identified by bucket and version. */
  readonly collected = new Set<string>();
  readonly #batches = new BatchChecker(this.log, (name, entry) =>
    [this.collected, ...this.#purged.values()].some((dots) => dots.has(`${name} ${dotToText(entry)}`)),
  );
  readonly #watermarks = new WatermarkChecker();
  readonly #deltaRequests = new DeltaRequestChecker();
  readonly #salvage: SalvageChecker;
  readonly #idempotency: IdempotencyChecker;
  readonly amendments = new AmendmentChecker();
  /** The largest skew of each clock that was ever wrong, in milliseconds. */
  readonly #skews = new Map<SimPeer, number>();
  readonly rounds = new RoundChecker();
  /**
   * Whether all writers are cluster members. If so, a tombstone must be on every peer's disk before it is
   * garbage-collected.
   */
  readonly #membersOnly: boolean;
  readonly #ids = new Map<SimPeer, PeerId>();
  /**
   * Whether any peer has rejoined with a new peer id, after corruption destroyed its old id and its member
   * list.
   */
  #hasNewcomers = false;

  constructor(world: World, membersOnly: boolean) {
    this.#world = world;
    this.#membersOnly = membersOnly;
    this.acknowledgedWrites = new AcknowledgedWrites(world);
    this.#salvage = new SalvageChecker(world);
    this.#idempotency = new IdempotencyChecker(world, (name) => this.count(name));
    world.observer = this;
  }

  /**
   * Whether the permanent values must match the reference model, which applies each bucket's policy to all writes.
   */
  get mustMatchModel(): boolean {
    return this.#membersOnly && !this.#hasNewcomers && !this.#world.tainted;
  }

  /** The error-level log events that the injected faults can legitimately cause. */
  get allowedErrors(): ReadonlySet<string> {
    if (this.mustMatchModel && this.corruptedPeers.size === 0) return new Set();
    return new Set(this.#world.tainted ? ['divergence', 'duplicate-write-id'] : ['divergence']);
  }

  count(name: string, n = 1): void {
    this.checkCounts.set(name, (this.checkCounts.get(name) ?? 0) + n);
  }

  listMembers(peer: SimPeer): MemberRecord[] {
    return [...(this.#members.get(peer)?.values() ?? [])];
  }

  started(peer: SimPeer): void {
    const covered: Covered = new Map();
    for (const { name, vector } of peer.replica.core.buckets.values()) {
      for (const [writerId, intervals] of vector.entries()) covered.set(`${name} ${writerId}`, intervals);
    }
    this.#covered.set(peer, covered);
    if (!peer.isRecovered) {
      this.corruptedPeers.add(peer);
      this.#idempotency.corrupted();
      this.#salvage.restartedEmpty(peer);
      this.#batches.salvaging();
    }
    const { peerId } = peer.replica;
    const formerId = this.#ids.get(peer);
    if (formerId !== undefined && formerId !== peerId) this.#hasNewcomers = true;
    this.#ids.set(peer, peerId);
    this.#watermarks.started(peer);
    this.rounds.started(peer);
    const { members } = peer.store.initial;
    this.#members.set(peer, new Map(members.map((record) => [record.peer, record])));
    if (this.#world.tainted) return;
    checkStore(peer);
    this.checkAll(peer);
  }

  /** Checks every key of a peer. */
  checkAll(peer: SimPeer): void {
    for (const name of this.#world.buckets) {
      const log = this.log.get(peer, name);
      for (const key of log.keys()) this.#checkCell(peer, name, key);
      this.#batches.check(peer, name);
    }
    this.count('coverage');
  }

  #checkCell(peer: SimPeer, name: BucketName, key: string): void {
    if (isInternalRecordKey(key)) return;
    const purged = this.#purged.get(peer);
    const isPurged = (op: Entry): boolean => {
      if (!purged?.has(`${name} ${dotToText(op)}`)) return false;
      return peer.getBucket(name).gcWatermark.covers(op);
    };
    checkCell(peer, name, key, this.log.get(peer, name), isPurged);
  }

  handled(peer: SimPeer, input: ReplicaInput, step: Effects): void {
    if (this.#world.steps > MAX_TURNS) {
      throw new Violation('storm', `more than ${MAX_TURNS} turns: a peer is probably in a busy loop`);
    }
    this.rounds.handled(peer, input, step, this.#world.now);
    this.count('repairs', step.logEvents.filter(({ event }) => event === 'reconciled').length);
    const skew = Math.abs(peer.options.skewMs);
    if (skew > (this.#skews.get(peer) ?? 0)) this.#skews.set(peer, skew);
    const batch = step.persist;
    for (const record of batch?.members ?? []) this.#members.get(peer)?.set(record.peer, record);
    this.#idempotency.handled(peer, input, step);
    this.#recordWrites(peer, input, step);
    for (const put of batch?.puts ?? []) this.#record(peer, put);
    if (!this.#world.tainted) {
      this.#checkRevived(peer, input, step);
      for (const put of batch?.puts ?? []) this.#checkAmendments(peer, put);
    }
    const changed = this.#changed(peer, listChangedRows(peer, batch, 'vector'));
    if (this.#world.tainted) return;
    for (const put of batch?.puts ?? []) {
      this.#checkPut(peer, put, input.kind === 'wake');
      changed.add(toCellId(put.bucket, put.key));
    }
    for (const cellId of changed) {
      const { name, key } = parseCellId(cellId);
      this.#checkCell(peer, name, key);
    }
    this.count('cells', changed.size);
    this.#batches.handled(peer, input, step);
    this.#watermarks.handled(peer, input, step);
    checkAnnouncements(peer, input, step);
    this.#deltaRequests.handled(peer, input, step);
    this.#salvage.handled(peer, step);
  }

  #checkRevived(peer: SimPeer, input: ReplicaInput, { persist, logEvents }: Effects): void {
    // Skip the check if the peer has just changed its writer id. The peer then legitimately refetches the
    // writes whose versions were reused.
    if (logEvents.some(({ event }) => event === 'writer-id-changed')) return;
    for (const put of persist?.puts ?? []) {
      checkRevived(
        peer,
        input,
        put,
        (name, { writerId }) => this.#covered.get(peer)?.get(`${name} ${writerId}`) ?? [],
      );
    }
  }

  #checkAmendments(peer: SimPeer, put: CellChange): void {
    const { bucket: name } = put;
    const log = this.log.get(peer, name);
    if (log.policy.name !== 'lww') return;
    for (const entry of put.after) {
      if (entry.writerId === peer.replica.core.writerId) this.amendments.checkCleanup(peer, name, entry, log);
    }
    // Skip the check if any peer's clock was wrong. A peer with a wrong clock refuses all writes, including
    // the invalidation that it would normally write to cancel a stale TTL renewal.
    if (this.#skews.size > 0) return;
    const covered = this.#covered.get(peer);
    this.amendments.checkChange(peer, name, put, ({ writerId, seq }) =>
      has(covered?.get(`${name} ${writerId}`) ?? [], seq),
    );
  }

  /**
   * Whether the clocks were accurate enough to check that values are garbage-collected only after they
   * expire.
   */
  get #isTimeKnown(): boolean {
    const [skew = 0, ...others] = this.#skews.values();
    if (skew === 0) return true;
    const isOneSmallSkew = others.length === 0 && skew < MAX_RETENTION_MS;
    return this.#membersOnly && isOneSmallSkew;
  }

  /**
   * Records the writes that a replica event requested, using the result of each write. The persisted batch is
   * not enough: if a key was written several times, the batch contains only its final state.
   */
  #recordWrites(peer: SimPeer, input: ReplicaInput, { persist, writeOutcomes = [] }: Effects): void {
    if (input.kind !== 'writes') return;
    const cells = new Map(persist?.puts.map((put) => [toCellId(put.bucket, put.key), put.before]));
    for (const [i, { bucket, ops }] of input.writes.entries()) {
      const results = writeOutcomes[i];
      if (results === undefined || results instanceof Error) continue;
      for (const [j, { entry, cell }] of results.entries()) {
        const op = ops[j];
        // Skip results that were replayed from an idempotency record. Such a result has an empty `cell`.
        if (!entry || !op || cell.length === 0) continue;
        const cellId = toCellId(bucket, entry.key);
        this.amendments.recordOp(bucket, toTextOp(op), entry, this.log.get(peer, bucket));
        if ('increment' in op && this.#skews.size === 0 && !this.#world.tainted) {
          checkIncrement(op, cells.get(cellId) ?? [], entry, this.#world.time);
        }
        this.#record(peer, { bucket, key: entry.key, before: cells.get(cellId) ?? [], after: cell });
        cells.set(cellId, cell);
      }
    }
  }

  /**
   * Records the writes in a change that the peer made itself. These are the newly added entries that carry
   * the peer's writer id.
   */
  #record(peer: SimPeer, { bucket: name, before, after }: CellChange): void {
    const log = this.log.get(peer, name);
    for (const entry of after) {
      if (entry.writerId !== peer.replica.core.writerId) continue;
      if (before.some((former) => isSameDot(former, entry))) continue;
      const logged = log.find(entry);
      if (logged && !this.#world.tainted) {
        checkSameWrite(logged, entry);
        continue;
      }
      if (!this.#world.tainted) checkContext(entry, before, after);
      log.record(entry, this.#world.tainted);
      if (peer.tainted) this.reusedWriterIds.add(entry.writerId);
      const replaced = before.filter((former) => !after.some((stays) => isSameDot(stays, former)));
      const above = replaced.find((former) => !isAbove(entry, former));
      if (above && !this.#world.tainted) {
        throw new Violation(
          'stamp',
          `${dotToText(entry)} replaces ${dotToText(above)} without a greater timestamp`,
        );
      }
    }
  }

  /**
   * Returns the bucket and key of each write that was added to the peer's version vector during the current
   * event.
   */
  #changed(peer: SimPeer, rows: readonly VectorRow[]): Set<string> {
    const cellIds = new Set<string>();
    const covered = this.#covered.get(peer);
    for (const { bucket: name, writerId, intervals } of rows) {
      const id = `${name} ${writerId}`;
      const fresh = subtract(intervals, covered?.get(id) ?? []);
      covered?.set(id, intervals);
      if (this.#world.tainted) continue;
      this.#addCellIds(peer, name, writerId, fresh, cellIds);
      if (intervals.length / 2 > MAX_INTERVALS) {
        throw new Violation(
          'intervals',
          `${peer.url} covers ${writerId} in ${intervals.length / 2} intervals`,
        );
      }
    }
    return cellIds;
  }

  #addCellIds(
    peer: SimPeer,
    name: BucketName,
    writerId: WriterId,
    fresh: Intervals,
    cellIds: Set<string>,
  ): void {
    const log = this.log.get(peer, name);
    for (let i = 0; i < fresh.length; i += 2) {
      const first = fresh[i] as number;
      const last = fresh[i + 1] as number;
      for (let seq = first; seq <= last; seq++) {
        const op = log.find({ writerId, seq });
        if (op) {
          cellIds.add(toCellId(name, op.key));
        } else {
          throw new Violation(
            'invented',
            `${peer.url} covers ${writerId}.${seq} in '${name}', which was never written`,
          );
        }
      }
    }
  }

  /**
   * Checks every entry that this change removes. The entry must have been correctly purged by a repair, or
   * correctly garbage-collected.
   * @param isSweep whether garbage collection may have run while the peer processed the current event. If
   *   false, only a repair may remove entries.
   */
  #checkPut(peer: SimPeer, put: CellChange, isSweep: boolean): void {
    if (isInternalRecordKey(put.key)) return;
    const { bucket: name } = put;
    const log = this.log.get(peer, name);
    for (const entry of listRemoved(put, log)) {
      const hasTtl = getExpiry(entry) < Infinity;
      const isExpired = getExpiry(entry) < YEAR_2100;
      const isCollectable = isSweep || !hasTtl;
      if (isPermanent(entry) || !isCollectable) {
        if (!isExpired) checkPurge(peer, entry, log);
        getPeerSet(this.#purged, peer).add(`${name} ${dotToText(entry)}`);
        this.count('purges');
      } else {
        if (this.#isTimeKnown) checkCollected(entry, put.before, this.#world.time);
        const requiredHolders = this.#membersOnly ? this.#intactPeers : [];
        checkTombstoneCollection(peer, name, entry, this.listMembers(peer), requiredHolders);
        this.collected.add(`${name} ${dotToText(entry)}`);
        this.count('collections');
      }
    }
  }

  get #intactPeers(): SimPeer[] {
    return this.#world.peers.filter((peer) => !this.corruptedPeers.has(peer));
  }

  acknowledged(peer: SimPeer, writes: readonly AcknowledgedWrite[]): void {
    for (const { bucket: name, entry } of writes) this.acknowledgedWrites.add({ peer, name, entry });
  }

  /**
   * Reports a violation, because a write may be sent over each link only once per direction. A duplicate is
   * tolerated if the same version may have been assigned to different writes.
   */
  pushedTwice(_: SimPeer, to: SimPeer, dot: string): void {
    if (!this.#world.tainted) {
      throw new Violation('duplicate-push', `${dot} was pushed to ${to.url} twice over one link`);
    }
  }

  corrupted(peer: SimPeer, corruption: DiskCorruption): void {
    this.corruptedPeers.add(peer);
    this.#idempotency.corrupted();
    this.acknowledgedWrites.corrupted(peer, corruption);
    this.#batches.corrupted(peer, corruption);
  }

  diskReplaced(peer: SimPeer): void {
    this.acknowledgedWrites.diskReplaced(peer);
  }
}

const toCellId = (name: BucketName, key: string): string => `${name} ${key}`;

function parseCellId(cellId: string): { name: BucketName; key: string } {
  const at = cellId.indexOf(' ');
  return { name: cellId.slice(0, at) as BucketName, key: cellId.slice(at + 1) };
}

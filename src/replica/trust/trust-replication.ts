import type { Cell } from '../../model/cell.ts';
import { type PeerId, TRUST_BUCKET } from '../../model/base/ids.ts';
import { limitBatch } from '../../model/security/signed-record.ts';
import { compareNewestFirst, getSweepIntervalMs } from '../../model/security/sweep-trust-store.ts';
import type { TrustStore } from '../../model/security/trust-store.ts';
import { MAX_SENT_TRUST_RECORDS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isTrusted } from '../../protocol/authenticated-peer-identity.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Component, EventListeners, MessageHandlers } from '../core/component.ts';
import { listChanges } from '../core/frame-update.ts';
import type { Turn } from '../core/turn.ts';

/** How often to retry writing trust records that were rejected because the local clock is wrong. */
const RETRY_MS = 1_000;
const MAX_RECORDS_PER_WRITE = 500;

/**
 * Replicates the trust store through a system bucket.
 *
 * When an eviction record arrives, the replica closes its links to the evicted peer before it handles any
 * other event. The trust store survives the loss of the data store. Any trust record that is missing from the
 * bucket is therefore written to the bucket again.
 *
 * A sweep deletes the records that the local store has discarded. A delete is not signed, so it removes no
 * record from the store of another peer. If that peer still needs the record, its next sweep writes it again.
 */
export class TrustReplication implements Component {
  readonly name = 'trust';
  readonly #core: ReplicaCore;
  readonly #trustStore: TrustStore;
  readonly #bucket: BucketState;
  #hasBegun = false;
  /** The keys of the bucket that have a value. The key of a record is its id. */
  readonly #inBucket = new Set<string>();
  /** The keys that any peer has written or deleted since the last sweep. */
  readonly #changed = new Set<string>();
  /** The versions of the trust store that the bucket and the open links were last checked against. */
  #storedVersion = -1;
  #appliedVersion = 0;
  #sweepAt = Infinity;
  #writeAt = 0;

  readonly handlers: MessageHandlers = {
    trust: (_turn, { identity }, { records }) => {
      if (!identity || !isTrusted(this.#trustStore.state, identity)) return;
      for (const json of records) this.#trustStore.add(json);
    },
  };

  readonly on: EventListeners = {
    linked: (turn, { link }) => this.#sendUnwritten(turn, [link]),
    banned: (turn) => this.#liftVoidBans(turn),
  };

  constructor(core: ReplicaCore, trustStore: TrustStore, bucket: BucketState) {
    this.#core = core;
    this.#trustStore = trustStore;
    this.#bucket = bucket;
  }

  begin(): void {
    if (this.#hasBegun) return;
    const { view, options, self } = this.#core;
    for (const cell of view.cells(TRUST_BUCKET, {})) this.#loadCell(cell);
    // Record this peer's id in the trust store only if the peer is durable. An in-memory peer gets a new id
    // at every start, and each id would cost a record.
    if (options.durable) this.#declarePeerId(self.peer);
    this.#hasBegun = true;
  }

  #declarePeerId(peer: PeerId): void {
    const store = this.#trustStore;
    const own = store.state.all('peer').filter(({ by }) => by === store.self);
    const newest = own.sort(compareNewestFirst)[0]?.statement;
    if (newest?.subject === peer) return;
    store.declare({ kind: 'peer', subject: peer, serial: (newest?.serial ?? 0) + 1 });
  }

  end(turn: Turn): void {
    const updates = turn.changes.filter(({ bucket }) => bucket === TRUST_BUCKET);
    for (const { entry, cell } of listChanges(updates)) {
      // A repair removes a key without a tombstone.
      if (cell.length === 0 && this.#inBucket.delete(entry.key)) this.#changed.add(entry.key);
      this.#loadCell(cell);
    }
    const hasNewVersion = this.#appliedVersion !== this.#trustStore.version;
    if (hasNewVersion || this.#changed.size > 0) this.#scheduleSweep(turn);
    if (!hasNewVersion) return;
    this.#appliedVersion = this.#trustStore.version;
    turn.emit({ kind: 'trustChanged' });
    this.#sendUnwritten(turn, activeLinks(this.#core));
    this.#liftVoidBans(turn);
  }

  /** An eviction comes with an unsigned ban of the peer id. If the eviction is void, so is the ban. */
  #liftVoidBans(turn: Turn): void {
    const { state } = this.#trustStore;
    const evictions = state.all('evict').filter(({ by }) => state.wasAdmitted(by));
    const reinstated = new Set(
      evictions.map(({ statement }) => statement.subject).filter((key) => state.isTrusted(key)),
    );
    for (const { by, statement } of state.all('peer')) {
      const peer = statement.subject as PeerId;
      if (reinstated.has(by) && state.findKey(peer) === by) turn.emit({ kind: 'readmitted', peer });
    }
  }

  /** A peer without a writer id cannot write to the bucket, so its neighbours write its records for it. */
  #sendUnwritten(turn: Turn, links: readonly Link[]): void {
    const { awaitsWriterId, hasReleasedWriterId, options } = this.#core;
    if (options.temporary || !(awaitsWriterId || hasReleasedWriterId)) return;
    const { records, self } = this.#trustStore;
    const unwritten = records.filter(({ id, by }) => by === self && !this.#inBucket.has(id));
    const batch = limitBatch(unwritten.reverse(), MAX_SENT_TRUST_RECORDS).map(({ json }) => json);
    if (batch.length === 0) return;
    for (const link of links) {
      if (link.identity) turn.send(link, { type: 'trust', records: batch });
    }
  }

  #loadCell(cell: Cell): void {
    for (const { key, value } of cell) {
      if (value === null) {
        this.#inBucket.delete(key);
        if (this.#hasBegun) this.#changed.add(key);
      } else {
        this.#inBucket.add(key);
        if (this.#trustStore.get(key)?.json === value) continue;
        this.#changed.add(key);
        this.#trustStore.add(value);
      }
    }
  }

  #scheduleSweep({ now }: Turn): void {
    if (this.#sweepAt !== Infinity) return;
    // The jitter lets one peer do the writes for all.
    const jitter = 1 + this.#core.random.float();
    this.#sweepAt = now + jitter * getSweepIntervalMs(this.#core.options.evictAfterMs);
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#sweepAt) this.#sweep(turn);
    if (turn.now >= this.#nextWriteAt) this.#writeMissing(turn);
  }

  #sweep(turn: Turn): void {
    const store = this.#trustStore;
    // A write that has replaced a record with another value counts as a delete.
    for (const key of this.#changed) {
      const value = turn.get(this.#bucket, key)[0]?.value;
      if (store.has(key) && !store.isRecord(key, value ?? '')) this.#inBucket.delete(key);
    }
    this.#changed.clear();
    this.#sweepAt = Infinity;
    this.#storedVersion = -1;
    if (!this.#mayWrite) return;
    const discarded = [...this.#inBucket].filter((key) => !store.has(key));
    const ops = discarded.slice(0, MAX_RECORDS_PER_WRITE).map((key) => ({ key, value: null }));
    if (!this.#write(turn, ops)) this.#scheduleSweep(turn);
    else if (ops.length < discarded.length) this.#sweepAt = turn.now;
  }

  #writeMissing(turn: Turn): void {
    const { records, version } = this.#trustStore;
    // A record that another peer has just deleted waits for the sweep, because this peer may discard it too.
    const missing = records.filter(({ id }) => !this.#inBucket.has(id) && !this.#changed.has(id));
    const ops = limitBatch(missing, MAX_RECORDS_PER_WRITE).map(({ id, json }) => ({ key: id, value: json }));
    if (!this.#write(turn, ops)) this.#writeAt = turn.now + RETRY_MS;
    else if (ops.length === missing.length) this.#storedVersion = version;
  }

  /** @returns false if the write was rejected */
  #write(turn: Turn, ops: { key: string; value: string | null }[]): boolean {
    if (ops.length > 0) turn.emit({ kind: 'internalWrite', write: { bucket: TRUST_BUCKET, ops } });
    // The write is synchronous, so its result can be read at once.
    for (const { key, value } of ops) {
      const stored = turn.get(this.#bucket, key)[0]?.value ?? null;
      if (stored !== value) return false;
      if (value === null) this.#inBucket.delete(key);
    }
    return true;
  }

  /** A temporary peer only reads the records. Its own admissions of other peers stay local. */
  get #mayWrite(): boolean {
    const { options, hasReleasedWriterId, awaitsWriterId } = this.#core;
    if (options.temporary || hasReleasedWriterId) return false;
    // A write would use up a new writer id, before this peer can borrow one.
    return !awaitsWriterId && !this.#mayBeJoining;
  }

  /** Whether this peer has had no link yet, and shows no sign of running on its own. */
  get #mayBeJoining(): boolean {
    if (this.#bucket.vector.size > 0 || activeLinks(this.#core).length > 0) return false;
    const { size, state } = this.#trustStore;
    const hasOnlyOwnId = size <= 1;
    return hasOnlyOwnId || state.trustedKeys.size > 0;
  }

  get #nextWriteAt(): number {
    const isOutdated = this.#storedVersion !== this.#trustStore.version;
    return isOutdated && this.#mayWrite ? this.#writeAt : Infinity;
  }

  /** Whether the trust store may have records that the bucket lacks. */
  get isBusy(): boolean {
    return this.#storedVersion !== this.#trustStore.version;
  }

  nextWakeAt(): number {
    return Math.min(this.#sweepAt, this.#nextWriteAt);
  }
}

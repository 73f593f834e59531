import type { Cell } from '../../model/cell.js';
import { type PeerId, TRUST_BUCKET } from '../../model/base/ids.js';
import type { TrustStore } from '../../model/security/trust-store.js';
import type { BucketState } from '../core/bucket-state.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Component, EventListeners } from '../core/component.js';
import { listChanges } from '../core/frame-update.js';
import type { Turn } from '../core/turn.js';

/** How often to retry writing trust records that were rejected because the local clock is wrong. */
const RETRY_MS = 1_000;
const MAX_RECORDS_PER_WRITE = 500;

/**
 * Replicates the trust store through a system bucket.
 *
 * When an eviction record arrives, the replica closes its links to the evicted peer before it handles any
 * other event. The trust store survives the loss of the data store. Any trust record that is missing from the
 * bucket is therefore written to the bucket again.
 */
export class TrustReplication implements Component {
  readonly name = 'trust';
  readonly #core: ReplicaCore;
  readonly #trustStore: TrustStore;
  readonly #bucket: BucketState;
  #hasBegun = false;
  /**
   * `#storedCount` is the number of trust records known to be in the system bucket. `#appliedCount` is the
   * number of trust records that existed when the open links were last checked against the trust store.
   */
  #storedCount = 0;
  #appliedCount = 0;
  #writeAt = 0;

  readonly on: EventListeners = { banned: (turn, { peer }) => this.#liftInvalidBan(turn, peer) };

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
    // at every start, and trust records are never deleted, so its records would pile up.
    if (options.durable) this.#trustStore.declare({ kind: 'peer', subject: self.peer });
    this.#hasBegun = true;
  }

  end(turn: Turn): void {
    const updates = turn.changes.filter(({ bucket }) => bucket === TRUST_BUCKET);
    for (const { cell } of listChanges(updates)) this.#loadCell(cell);
    if (this.#appliedCount === this.#trustStore.records.length) return;
    this.#appliedCount = this.#trustStore.records.length;
    turn.emit({ kind: 'trustChanged' });
    for (const { statement } of this.#trustStore.state.all('peer')) {
      this.#liftInvalidBan(turn, statement.subject as PeerId);
    }
  }

  /** An eviction comes with an unsigned ban of the peer id. If the eviction is invalid, so is the ban. */
  #liftInvalidBan(turn: Turn, peer: PeerId): void {
    const { state } = this.#trustStore;
    const key = state.findKey(peer);
    if (key !== undefined && state.isReinstated(key)) turn.emit({ kind: 'readmitted', peer });
  }

  #loadCell(cell: Cell): void {
    for (const { value } of cell) {
      if (value !== null) this.#trustStore.add(value);
    }
  }

  wake(turn: Turn): void {
    if (turn.now < this.nextWakeAt()) return;
    const records = this.#trustStore.records.slice(
      this.#storedCount,
      this.#storedCount + MAX_RECORDS_PER_WRITE,
    );
    const isMissing = ({ id }: { id: string }): boolean => turn.get(this.#bucket, id).length === 0;
    const ops = records.filter(isMissing).map(({ id, json }) => ({ key: id, value: json }));
    if (ops.length > 0) turn.emit({ kind: 'internalWrite', write: { bucket: TRUST_BUCKET, ops } });
    // The write is synchronous, so a record that is still missing was rejected.
    if (records.some(isMissing)) this.#writeAt = turn.now + RETRY_MS;
    else this.#storedCount += records.length;
  }

  nextWakeAt(): number {
    // A temporary peer only reads the records. Its own admissions of other peers stay local.
    // `TrustExchange` sends the records of a peer with the role `member`.
    if (this.#core.options.temporary || this.#trustStore.state.isRestricted) return Infinity;
    return this.#storedCount < this.#trustStore.records.length ? this.#writeAt : Infinity;
  }
}

/* Implements the rule "fresh purge" in docs/internals/replication.md. */
import type { LinkId } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link-state.js';
import type { RepairStart } from '../../protocol/messages.js';

/** The parts of a bucket that a `PurgeRecord` reads. */
interface PurgedCopy {
  readonly vector: VersionVector;
  readonly gcWatermark: VersionVector;
}

/**
 * Records a finished purge, until this peer covers the GC watermark that it has adopted. The record is not
 * stored, so a peer that restarts before then purges again.
 */
export class PurgeRecord {
  readonly responder: LinkId;
  readonly #copy: PurgedCopy;
  /** The responder's writes that this peer lacked. The purge did not check them, so some may be deleted. */
  #unchecked: VersionVector;
  /** The dots that other sources may claim. None if the responder was behind its own watermark. */
  readonly #transferable: VersionVector;

  constructor(copy: PurgedCopy, responder: Link, { vector, gcWatermark }: RepairStart) {
    this.responder = responder.id;
    this.#copy = copy;
    this.#unchecked = vector.minus(copy.vector);
    this.#transferable = gcWatermark.within(vector) ? gcWatermark : new VersionVector();
  }

  /** The record is fresh until an unchecked write arrives, because that write may be a deleted value. */
  get isFresh(): boolean {
    return !this.#unchecked.overlaps(this.#copy.vector);
  }

  /**
   * Whether this peer may add `claims` to its version vector. They may include collected tombstones, so the
   * purge must have removed every value that those tombstones deleted.
   */
  permits(source: Link, claims: VersionVector): boolean {
    if (!this.isFresh) return false;
    const claimable = source.id === this.responder ? this.#unchecked : this.#transferable;
    return claims.within(claimable);
  }

  /**
   * Call this after a chunk is applied. If its source has seen all deletes, the received writes count as checked.
   * @param sourceVector the source's version vector
   */
  accept(source: Link, sourceVector: VersionVector | undefined): void {
    const hasAllDeletes = sourceVector !== undefined && this.#copy.gcWatermark.within(sourceVector);
    if (source.id === this.responder || hasAllDeletes) {
      this.#unchecked = this.#unchecked.minus(this.#copy.vector);
    }
  }
}

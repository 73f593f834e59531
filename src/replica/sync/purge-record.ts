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

  /** Whether no unchecked write has arrived, except through `accept`. */
  get isFresh(): boolean {
    return this.#unchecked.intersect(this.#copy.vector).size === 0;
  }

  /** Returns whether this peer stores no value that a collected tombstone among `claims` has deleted. */
  permits(source: Link, claims: VersionVector): boolean {
    if (!this.isFresh) return false;
    const claimable = source.id === this.responder ? this.#unchecked : this.#transferable;
    return claims.within(claimable);
  }

  /**
   * Keeps a fresh record fresh after a chunk, unless the source may store deleted values.
   * @param known the source's version vector
   */
  accept(source: Link, known: VersionVector | undefined): void {
    const hasAllDeletes = known !== undefined && this.#copy.gcWatermark.within(known);
    if (source.id === this.responder || hasAllDeletes) {
      this.#unchecked = this.#unchecked.minus(this.#copy.vector);
    }
  }
}

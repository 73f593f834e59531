/* Implements the rule "fresh purge" in docs/internals/replication.md. */
import type { LinkId } from '../../model/base/ids.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { RepairStart } from '../../protocol/messages.ts';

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
  /** The responder's writes that this peer lacked. The responder may claim them. */
  readonly #lacked: VersionVector;
  /** Those that no current source has sent. The purge did not check them, so some may be deleted. */
  readonly #unchecked: VersionVector;
  /** The dots that other sources may claim. None if the responder was behind its own watermark. */
  readonly #transferable: VersionVector;
  /** The last revision of the copy's vector that is known to contain no unchecked write. */
  #freshRevision: number;

  constructor(copy: PurgedCopy, responder: Link, { vector, gcWatermark }: RepairStart) {
    this.responder = responder.id;
    this.#copy = copy;
    this.#lacked = vector.minus(copy.vector);
    this.#unchecked = this.#lacked.clone();
    this.#freshRevision = copy.vector.revision;
    this.#transferable = gcWatermark.within(vector) ? gcWatermark : new VersionVector();
  }

  /** The record is fresh until an unchecked write arrives, because that write may be a deleted value. */
  get isFresh(): boolean {
    const { vector } = this.#copy;
    if (vector.revision === this.#freshRevision) return true;
    if (this.#unchecked.overlaps(vector)) return false;
    this.#freshRevision = vector.revision;
    return true;
  }

  /**
   * Whether this peer may add `claims` to its version vector. They may include collected tombstones, so the
   * purge must have removed every value that those tombstones deleted.
   */
  permits(source: Link, claims: VersionVector): boolean {
    if (!this.isFresh) return false;
    const claimable = source.id === this.responder ? this.#lacked : this.#transferable;
    return claims.within(claimable);
  }

  /**
   * Call this after a chunk is applied. If its source has seen all deletes, the received writes count as checked.
   * The record must have been fresh before the chunk.
   * @param sourceVector the source's version vector
   * @param offered the versions of the chunk's entries and claims
   */
  accept(source: Link, sourceVector: VersionVector | undefined, offered: VersionVector): void {
    const { vector, gcWatermark } = this.#copy;
    const hasAllDeletes = sourceVector !== undefined && gcWatermark.within(sourceVector);
    if (source.id !== this.responder && !hasAllDeletes) return;
    offered.forEach((_, writerId) => this.#unchecked.removeAll(writerId, vector.get(writerId)));
    this.#freshRevision = vector.revision;
  }
}

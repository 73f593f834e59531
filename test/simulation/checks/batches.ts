import type { BucketName } from '../../../src/model/base/ids.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import type { ReplicaInput, Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import type { DiskCorruption } from '../../../simulator/disk/sim-disk.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import type { BucketLog, OpLog } from './op-log.ts';
import { findAffectedKeys } from './acknowledged-writes.ts';
import { listChangedRows } from './changed-rows.ts';

/**
 * Checks that each peer's version vector includes either all writes of an atomic batch or none of them.
 * `checkCell` separately ensures that each included write is stored or superseded. The checker identifies
 * batches from the write requests, not from entry metadata.
 */
export class BatchChecker {
  readonly #log: OpLog;
  readonly #wasRemoved: (name: BucketName, entry: Entry) => boolean;
  readonly #batches = new Map<BucketLog, Entry[][]>();
  #hasSalvaged = false;
  /**
   * The bucket and key of each write that corruption may have destroyed. `undefined` means that all writes
   * are at risk.
   */
  #corrupted: Set<string> | undefined = new Set();

  /** @param wasRemoved returns whether any peer has garbage-collected this tombstone or purged this value */
  constructor(log: OpLog, wasRemoved: (name: BucketName, entry: Entry) => boolean) {
    this.#log = log;
    this.#wasRemoved = wasRemoved;
  }

  /**
   * Call this when a peer restarts with an empty store and recovers writes from its old store. That happens
   * after corruption or a failed flush.
   */
  salvaging(): void {
    this.#hasSalvaged = true;
  }

  corrupted(peer: SimPeer, corruption: DiskCorruption): void {
    const touched = findAffectedKeys(peer, corruption);
    if (touched && this.#corrupted) this.#corrupted = new Set([...this.#corrupted, ...touched]);
    else this.#corrupted = undefined;
  }

  handled(peer: SimPeer, input: ReplicaInput, { persist, writeOutcomes = [] }: Effects): void {
    const writes = input.kind === 'writes' ? input.writes : [];
    for (const [i, { bucket }] of writes.entries()) {
      const results = writeOutcomes[i];
      if (results === undefined || results instanceof Error) continue;
      // A result with an empty `cell` was replayed from an idempotency record.
      const executed = results.filter(({ cell }) => cell.length > 0);
      const entries = executed.flatMap(({ entry }) => entry ?? []);
      const log = this.#log.get(peer, bucket);
      const earlier = this.#batches.get(log) ?? [];
      if (entries.length > 1) this.#batches.set(log, [...earlier, entries]);
    }
    const changedBuckets = new Set(listChangedRows(peer, persist, 'vector').map(({ bucket }) => bucket));
    for (const name of changedBuckets) this.check(peer, name);
  }

  check(peer: SimPeer, name: BucketName): void {
    const { vector } = peer.getBucket(name);
    const log = this.#log.get(peer, name);
    const isAtRisk = ({ key }: Entry): boolean => !this.#corrupted || this.#corrupted.has(`${name} ${key}`);
    for (const batch of this.#batches.get(log) ?? []) {
      const covered = batch.find((entry) => vector.covers(entry));
      if (!covered || batch.some(isAtRisk)) continue;
      const missing = batch.find((entry) => !vector.covers(entry) && !this.#isReplaced(peer, name, entry));
      if (!missing) continue;
      const text = `covers ${dotToText(covered)} without ${dotToText(missing)} of the same batch`;
      throw new Violation('torn', `${peer.url}, bucket '${name}': ${text}`);
    }
  }

  /**
   * Returns whether a write of an atomic batch is missing because the store was recovered from corrupt files.
   * Recovery skips overwritten writes and does not add them to the version vector. Each overwritten write
   * therefore leaves a gap in the vector.
   */
  #isReplaced(peer: SimPeer, name: BucketName, entry: Entry): boolean {
    if (!this.#hasSalvaged) return false;
    const { vector } = peer.getBucket(name);
    const log = this.#log.get(peer, name);
    const superseders = log.listByKey(entry.key).filter((other) => log.supersedes(other, entry));
    return [entry, ...superseders].some((op) => vector.covers(op) || this.#wasRemoved(name, op));
  }
}

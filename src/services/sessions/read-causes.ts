import { Buffer } from 'node:buffer';
import QuickLRU from 'quick-lru';
import { addDependencies, type CausalMeta, fromDependencies } from '../../model/causal-dependencies.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { BucketName, WriterId } from '../../model/base/ids.js';
import { highest, pairs, prefix } from '../../model/base/intervals.js';
import type { Dependencies } from '../../model/entry-metadata.js';
import type { Dot } from '../../model/vector/dot.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import { FrameUpdate } from '../../replica/core/frame-update.js';
import type { ChangeList } from '../../replica/core/inputs-and-effects.js';
import type { Engine } from '../../runtime/engine.js';

/** In a cluster without members, a cause that no neighbour has reported for this long is lost. */
const LOST_AFTER_MS = 30_000;
/** The limit on the stored entries whose dependencies are read after a restart, for each bucket. */
const MAX_LOADED_ENTRIES = 20_000;

/** The causes that this peer lacked when a writer's entries up to `seq` arrived. */
interface EarlyWrites {
  seq: number;
  missing: VersionVector;
}

/** When this peer first found that no peer reports some causes, and the write that depended on them. */
interface FirstMiss {
  readonly at: number;
  readonly write: Dot;
}

/**
 * Finds the writes that a session must see after it has read a write: the earlier writes of the same writer,
 * and the write's recorded dependencies. This peer may lack some of them, because replication is not causal.
 */
export class ReadCauses {
  readonly #engine: Engine;
  /** The writes that arrived before their dependencies. Each bucket has at most one row for each writer. */
  readonly #early = new Map<BucketName, Map<WriterId, EarlyWrites>>();
  readonly #firstMisses = new QuickLRU<string, FirstMiss>({ maxSize: 128 });
  /** The copies whose stored writes `#early` includes. */
  readonly #loaded = new WeakSet<BucketState>();

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Adds a write and its causes to `dots`. */
  addWrite(dots: VersionVector, bucket: BucketState, write: Dot, meta?: CausalMeta): void {
    const after = meta?.after;
    const { writerId, seq } = write;
    const { vector } = bucket;
    const hasEarlierWrites = seq <= prefix(vector.get(writerId));
    const lacksDependency = after?.some((row) => isMissing(vector, row));
    if (hasEarlierWrites && !lacksDependency) {
      addDependencies(dots, after);
      dots.add(writerId, 1, seq);
      return;
    }
    const causes = this.#listRecorded(bucket, write, meta);
    causes.add(writerId, 1, seq);
    dots.merge(this.#withoutLost(bucket, write, causes));
  }

  /** Returns all writes that this peer has in a bucket, and their causes. Do not modify the result. */
  findAll(bucket: BucketState): VersionVector {
    const { name, vector } = bucket;
    if (!this.#loaded.has(bucket)) this.#load(bucket);
    const early = this.#early.get(name);
    if (!early?.size && hasOnlyPrefixes(vector)) return vector;
    const dots = vector.clone();
    for (const [writerId, seqs] of vector.entries()) {
      this.addWrite(dots, bucket, { writerId, seq: highest(seqs) });
    }
    if (!early) return dots;
    for (const [writerId, writes] of early) {
      const stillMissing = writes.missing.minus(vector);
      writes.missing = this.#withoutLost(bucket, { writerId, seq: writes.seq }, stillMissing);
      if (writes.missing.size === 0) early.delete(writerId);
      dots.merge(writes.missing);
    }
    return dots;
  }

  /** Must be called after each commit. A scan relies on it, so that it need not read each entry's metadata. */
  recordChanges(list: ChangeList): void {
    if (!list.from) return;
    if (!(list instanceof FrameUpdate)) {
      for (const { entry } of list.changes) this.#recordArrival(list.bucket, entry, entry.meta);
    } else if (list.frame.hasMeta) {
      for (let i = list.start; i < list.end; i++) {
        const meta = list.frame.meta(i);
        if (meta?.after) this.#recordArrival(list.bucket, list.entry(i), meta);
      }
    }
  }

  forget(bucket: BucketName): void {
    this.#early.delete(bucket);
  }

  /** Finds the early writes that arrived before the store was opened. */
  #load(bucket: BucketState): void {
    const { name, vector, gcWatermark } = bucket;
    const { inspector, state } = this.#engine;
    this.#loaded.add(bucket);
    const others = inspector.listRemoteVectors(bucket);
    const lacking = new VersionVector();
    for (const other of others) lacking.merge(other.minus(vector));
    // A writer that reports a write also reports its causes. This peer has those unless it lacks something.
    let settled = gcWatermark;
    if (lacking.size === 0) settled = others.reduce((common, other) => common.intersect(other), vector);
    let visited = 0;
    for (const [writerId, seqs] of vector.minus(settled).entries()) {
      for (const [lo, hi] of pairs(seqs)) {
        for (const entry of state.view.dots(name, writerId, lo, hi, 'falling')) {
          visited++;
          if (visited > MAX_LOADED_ENTRIES) break;
          this.#recordArrival(name, entry, entry.meta);
        }
      }
      // Any write that this peer is known to lack may be a cause of the entries that were not read.
      if (visited > MAX_LOADED_ENTRIES) {
        const unread = this.#getEarly(name, { writerId, seq: highest(seqs) });
        unread.missing.merge(lacking);
      }
    }
  }

  #getEarly(name: BucketName, { writerId, seq }: Dot): EarlyWrites {
    const early = getOrCreate(this.#early, name, () => new Map<WriterId, EarlyWrites>());
    const writes = getOrCreate(early, writerId, () => ({ seq, missing: new VersionVector() }));
    writes.seq = Math.max(writes.seq, seq);
    return writes;
  }

  #recordArrival(name: BucketName, write: Dot, meta: CausalMeta | undefined): void {
    const after = meta?.after;
    if (!after) return;
    const bucket = this.#engine.buckets().find((candidate) => candidate.name === name);
    if (!bucket || !after.some((row) => isMissing(bucket.vector, row))) return;
    const missing = this.#listRecorded(bucket, write, meta).minus(bucket.vector);
    if (missing.size === 0) return;
    const writes = this.#getEarly(name, write);
    missing.merge(writes.missing.minus(bucket.vector));
    writes.missing = missing;
  }

  /** Returns the recorded causes of a write. For a renewal, it omits the lost causes of the original write. */
  #listRecorded(
    bucket: BucketState,
    write: Dot,
    { after = [], inherited = 0 }: CausalMeta = {},
  ): VersionVector {
    const causes = fromDependencies(after.slice(inherited));
    // In a renewal, the first `inherited` rows belong to the original write. The first row ends with that write.
    const [originalRow] = after;
    if (inherited === 0 || !originalRow) return causes;
    const [writerId, , seq] = originalRow;
    const inheritedCauses = fromDependencies(after.slice(0, inherited));
    causes.merge(this.#withoutLost(bucket, write, inheritedCauses, { writerId, seq }));
    return causes;
  }

  /**
   * Removes the causes that no peer has any more. Otherwise one destroyed disk would make every reader of
   * `write` wait for ever. The causes are older than `write`, so once every member reports `write`, some member
   * also reports each cause that still exists. Any other write with these causes proves the same, which matters
   * if a key is renewed faster than the members report.
   * @param original the write whose value `write` renews
   */
  #withoutLost(bucket: BucketState, write: Dot, causes: VersionVector, original = write): VersionVector {
    const { inspector } = this.#engine;
    const others = inspector.listRemoteVectors(bucket);
    let lost = causes.minus(bucket.vector);
    for (const other of others) lost = lost.minus(other);
    if (lost.size === 0) return causes;
    const first = this.#recordMiss(bucket, write, lost);
    // In-memory peers are not members, and the local copies of their vectors can be seconds behind.
    const isRecentMiss = performance.now() - first.at <= LOST_AFTER_MS;
    if (inspector.members().length === 0 && isRecentMiss) return causes;
    const isReportedByAll = (dot: Dot): boolean => others.every((other) => other.covers(dot));
    const isLossConfirmed = [write, original, first.write].some(isReportedByAll);
    return isLossConfirmed ? causes.minus(lost) : causes;
  }

  #recordMiss({ name }: BucketState, { writerId, seq }: Dot, missing: VersionVector): FirstMiss {
    const id = `${name}.${Buffer.from(missing.hash()).toString('base64')}`;
    let first = this.#firstMisses.get(id);
    if (first === undefined) {
      first = { at: performance.now(), write: { writerId, seq } };
      this.#firstMisses.set(id, first);
    }
    return first;
  }
}

/** Whether this peer may lack a dependency. A gap earlier in the vector can cause a false positive. */
const isMissing = (vector: VersionVector, [writerId, , hi]: Dependencies[number]): boolean =>
  hi > prefix(vector.get(writerId));

function hasOnlyPrefixes(vector: VersionVector): boolean {
  for (const [, seqs] of vector.entries()) {
    if (prefix(seqs) !== highest(seqs)) return false;
  }
  return true;
}

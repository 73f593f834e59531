import type { BucketName } from '../../model/base/ids.ts';
import { highest, within } from '../../model/base/intervals.ts';
import { isRecent } from '../../model/base/session-token.ts';
import { mergeCauses } from '../../model/causal-dependencies.ts';
import type { Cause } from '../../model/entry-metadata.ts';
import { stampMillis } from '../../model/timestamp.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { FrameUpdate } from '../../replica/core/frame-update.ts';
import type { ChangeList } from '../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../runtime/engine.ts';

/** The limit on the stored entries whose causes are read after a start, for each bucket. */
const MAX_LOADED_ENTRIES = 20_000;

/**
 * Tracks the causes that this peer lacks, although it has the writes that recorded them. That happens because
 * replication is not causal. A scan takes them from here, so that it need not read the metadata of each entry.
 */
export class MissingCauses {
  readonly #engine: Engine;
  readonly #startedAt: number;
  readonly #missing = new Map<BucketName, readonly Cause[]>();
  /** The buckets whose entries from before the start have been read. */
  readonly #loaded = new Set<BucketName>();

  constructor(engine: Engine) {
    this.#engine = engine;
    this.#startedAt = engine.now();
  }

  /** Returns at least the recent causes that this peer lacks in a bucket. The store must be readable. */
  list(bucket: BucketState): readonly Cause[] {
    if (!this.#loaded.has(bucket.name)) {
      this.#loaded.add(bucket.name);
      this.#add(bucket, this.#readStored(bucket));
    }
    return this.#missing.get(bucket.name) ?? [];
  }

  /** Must be called after each commit. */
  recordChanges(list: ChangeList): void {
    // This peer has all causes of a local write.
    if (!list.from) return;
    const causes = listRecorded(list);
    if (causes.length === 0) return;
    const bucket = this.#engine.buckets().find(({ name }) => name === list.bucket);
    if (bucket) this.#add(bucket, causes);
  }

  forget(bucket: BucketName): void {
    this.#missing.delete(bucket);
    this.#loaded.delete(bucket);
  }

  #add({ name, vector }: BucketState, causes: readonly Cause[]): void {
    const candidates = [...causes, ...(this.#missing.get(name) ?? [])];
    const lacking = candidates.filter(([writerId, lo, hi]) => !within([lo, hi], vector.get(writerId)));
    const missing = mergeCauses([lacking], this.#engine.now());
    if (missing) this.#missing.set(name, missing);
    else this.#missing.delete(name);
  }

  /** Returns the causes of the recent entries, which may have arrived before the start of this peer. */
  #readStored({ name, vector }: BucketState): Cause[] {
    const now = this.#engine.now();
    const causes: Cause[] = [];
    if (!isRecent(this.#startedAt, now)) return causes;
    const { view } = this.#engine.state;
    let visited = 0;
    for (const [writerId, seqs] of vector.entries()) {
      // This saves a disk read for each of the many writer ids that have no recent write.
      const stamps = view.getStampRange?.(name, writerId);
      if (stamps && !isRecent(stampMillis(stamps.newest), now)) continue;
      for (const { stamp, meta } of view.dots(name, writerId, 1, highest(seqs), 'falling')) {
        if (!isRecent(stampMillis(stamp), now)) break;
        visited++;
        if (visited > MAX_LOADED_ENTRIES) return causes;
        if (meta?.causes) causes.push(...meta.causes);
      }
    }
    return causes;
  }
}

function listRecorded(list: ChangeList): Cause[] {
  if (!(list instanceof FrameUpdate)) return list.changes.flatMap(({ entry }) => entry.meta?.causes ?? []);
  const causes: Cause[] = [];
  if (!list.frame.hasMeta) return causes;
  for (let i = list.start; i < list.end; i++) {
    const recorded = list.frame.meta(i)?.causes;
    if (recorded) causes.push(...recorded);
  }
  return causes;
}

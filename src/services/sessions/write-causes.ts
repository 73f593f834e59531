import type { BucketName } from '../../model/base/ids.ts';
import { atMost, highest, pairs } from '../../model/base/intervals.ts';
import { isRecent, type Session } from '../../model/base/session-token.ts';
import { mergeCauses } from '../../model/causal-dependencies.ts';
import type { Cause } from '../../model/entry-metadata.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Engine } from '../../runtime/engine.ts';

interface RunningWrites {
  calls: number;
  causes: readonly Cause[] | undefined;
}

/**
 * Makes the writes of a session record their causes.
 *
 * A call such as `clear` writes in several steps, so the causes are set for the bucket while the call runs.
 * Concurrent writes of other callers record them too. That is harmless, because this peer has them all.
 */
export class WriteCauses {
  readonly #engine: Engine;
  readonly #running = new Map<BucketName, RunningWrites>();

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Runs a call whose writes depend on what the session has seen in the bucket. */
  run<T>(session: Session, bucket: BucketState, call: () => T | Promise<T>): T | Promise<T> {
    if (session.rows.size === 0) return call();
    const causes = listCauses(session, bucket, this.#engine.now());
    return causes.length === 0 ? call() : this.runAfter(causes, bucket.name, call);
  }

  /** Returns the causes that a write to the bucket records now. */
  list(bucket: BucketName): readonly Cause[] {
    return this.#running.get(bucket)?.causes ?? [];
  }

  /** This peer must have all of `causes`. */
  async runAfter<T>(causes: readonly Cause[], bucket: BucketName, call: () => T | Promise<T>): Promise<T> {
    const running = this.#running.getOrInsertComputed(bucket, () => ({ calls: 0, causes: undefined }));
    running.calls++;
    running.causes = mergeCauses([causes, running.causes], this.#engine.now());
    this.#engine.setWriteCauses(bucket, running.causes);
    try {
      return await call();
    } finally {
      running.calls--;
      if (running.calls === 0) {
        this.#running.delete(bucket);
        this.#engine.setWriteCauses(bucket, undefined);
      }
    }
  }
}

/**
 * A token is untrusted, so the intervals come from this peer's vector, and no time is in the future. A forged
 * cause could otherwise delay other sessions, or enlarge each write.
 */
function listCauses({ rows }: Session, { name, vector }: BucketState, now: number): Cause[] {
  const causes: Cause[] = [];
  for (const row of rows.values()) {
    if (row.bucket !== name || !isRecent(row.time, now)) continue;
    const time = Math.floor(Math.min(row.time, now));
    const held = atMost(vector.get(row.writerId), highest(row.seqs));
    for (const [lo, hi] of pairs(held)) causes.push([row.writerId, lo, hi, time]);
  }
  return causes;
}

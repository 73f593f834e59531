import { toDependencies } from '../../model/causal-dependencies.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { BucketName } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Engine } from '../../runtime/engine.js';

/**
 * Makes the writes of a session record their causal dependencies.
 *
 * A call such as `clear` writes in several steps, so the dependencies are set for the bucket while the call
 * runs. Concurrent writes of other callers record them too. That is harmless, because this peer has them all.
 */
export class WriteCauses {
  readonly #engine: Engine;
  readonly #running = new Map<BucketName, { calls: number; dots: VersionVector }>();

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /**
   * Runs a call whose writes depend on `causes`.
   * @param stable the writes that every member has. No write needs to record them.
   */
  async run<T>(
    bucket: BucketName,
    causes: VersionVector,
    stable: VersionVector,
    call: () => T | Promise<T>,
  ): Promise<T> {
    const running = getOrCreate(this.#running, bucket, () => ({ calls: 0, dots: new VersionVector() }));
    running.calls++;
    if (!causes.within(running.dots)) {
      // The causes of this call come first, so that `MAX_DEPENDENCIES` omits those of earlier calls.
      const dots = causes.clone();
      dots.merge(running.dots.minus(stable));
      running.dots = dots;
      this.#engine.setWriteDependencies(bucket, toDependencies(dots));
    }
    try {
      return await call();
    } finally {
      running.calls--;
      if (running.calls === 0) {
        this.#running.delete(bucket);
        this.#engine.setWriteDependencies(bucket, undefined);
      }
    }
  }
}

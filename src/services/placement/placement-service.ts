import type { Config } from '../../config/config.ts';
import type { BucketDetails } from '../../contract/schemas/buckets.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Engine } from '../../runtime/engine.ts';
import { BucketNames } from './bucket-names.ts';
import { describeBucket, listHolders } from './describe-bucket.ts';
import { findPlacementWarnings } from './placement-warnings.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';

/**
 * Maps the user's bucket names to stored names and their holders. The other services know only stored names.
 * Code that takes a name from a user must therefore go through this service. See docs/internals/placement.md.
 */
export class PlacementService extends BucketNames {
  readonly #engine: Engine;
  readonly #config: Config;

  constructor(engine: Engine, config: Config, catchUp: CatchUpState) {
    super(engine, config, catchUp);
    this.#engine = engine;
    this.#config = config;
  }

  /** Describes a bucket, or the oldest definition of a name that has several. @throws `BUCKET_UNKNOWN` */
  show(userName: string): BucketDetails {
    const [bucket] = this.find(userName);
    if (!bucket) throw this.createUnknownError(userName);
    const details = describeBucket(this.#engine, bucket, this.find(bucket.name));
    const warnings = findPlacementWarnings(this.#engine, this.#config, bucket, details);
    return { ...details, warnings: [...details.warnings, ...warnings] };
  }

  /**
   * Returns the stored name of a bucket that this peer serves.
   * @throws the errors of `resolveOne`, and `BUCKET_UNAVAILABLE`
   */
  resolveLocal(userName: string): BucketName {
    const stored = this.resolveOne(userName);
    if (this.#engine.placement.getCopyState(stored) === 'serving') return stored;
    const holders = listHolders(this.#engine, stored).map(({ name, state }) => `${name} (${state})`);
    const holderList = holders.length > 0 ? holders.join(', ') : 'none is known';
    throw new RumeurError(
      'BUCKET_UNAVAILABLE',
      `this call needs a local copy of bucket '${userName}', which this peer does not serve`,
      {
        hint: `snapshots and health checks are not forwarded. Use a holder: ${holderList}`,
      },
    );
  }
}

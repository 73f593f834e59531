import type { Config } from '../config/config.ts';
import type { OperationTraits } from '../contract/operations/operation-table.ts';
import { selectDefaults } from '../contract/operations/select-defaults.ts';
import { getBucket, type Options } from '../contract/shared-options.ts';
import type { BucketDefaults } from '../contract/types/options.ts';
import { toUserName } from '../model/placement/stored-names.ts';
import type { ConsensusService } from './consensus/consensus-service.ts';

/**
 * Adds the config fields `buckets.<name>.acks` and `buckets.<name>.consistency` to the options of a call.
 * `Operation.run` does that at the peer that receives the call, so every later stage reads only the options. A
 * forwarded call carries them to the holder, whose own config does not apply.
 */
export class ConfiguredDefaults {
  readonly #byBucket: ReadonlyMap<string, BucketDefaults>;
  readonly #consensus: Pick<ConsensusService, 'findDefaultName'>;

  constructor({ bucketDefaults = {} }: Config, consensus: Pick<ConsensusService, 'findDefaultName'>) {
    this.#byBucket = new Map(Object.entries(bucketDefaults));
    this.#consensus = consensus;
  }

  /** Returns `options` itself if the config adds nothing. An option of the call or of its handle wins. */
  apply(traits: OperationTraits | undefined, options: Options): Options {
    if (this.#byBucket.size === 0 || !traits) return options;
    const lockBucket = traits.subject === 'lock' ? this.#consensus.findDefaultName() : undefined;
    const bucket = options.bucket ?? lockBucket ?? getBucket(options);
    const configured = this.#byBucket.get(toUserName(bucket));
    const selected = configured && selectDefaults(traits, configured);
    if (!selected) return options;
    const acks = options.acks ?? selected.acks;
    const consistency = options.consistency ?? selected.consistency;
    if (acks === options.acks && consistency === options.consistency) return options;
    return { ...options, acks, consistency } as Options;
  }
}

import { findShard } from '../../src/model/base/find-shard.ts';
import type { Policy } from '../../src/model/policies/policy.ts';
import { splitSetMemberKey } from '../../src/model/policies/set.ts';
import { KeySorter } from '../bulk-load/key-sorter.ts';
import type { RestorePlan } from './restore-plan.ts';

interface Shard {
  readonly bucket: string;
  /** An unsharded bucket counts as one shard without a number. */
  readonly shard: number | undefined;
}

/** A key range of one shard, and the keys that the backup has in that range. */
export interface KeptRange extends Shard {
  /** The exclusive lower bound. The first range of a shard has none. */
  readonly after: string | undefined;
  /** The inclusive upper bound. The last range of a shard has none. */
  readonly through: string | undefined;
  readonly keys: readonly string[];
}

/** Collects the keys that `--mode replace` must not delete. The caller must call `close`. */
export class KeptKeys {
  readonly #shards: Shard[] = [];
  /** Each key is prefixed with its index in `#shards`, as one character, so that the keys sort by shard. */
  readonly #sorter = new KeySorter();
  #count = 0;

  constructor(buckets: RestorePlan['buckets']) {
    for (const [bucket, { shards }] of buckets) {
      if (shards === undefined) {
        this.#shards.push({ bucket, shard: undefined });
      } else {
        for (let shard = 0; shard < shards; shard++) this.#shards.push({ bucket, shard });
      }
    }
  }

  get count(): number {
    return this.#count;
  }

  /** @throws RumeurError `DISK_FAILED` */
  add(bucket: string, policy: Policy, records: readonly { readonly key: string }[]): void {
    const firstIndex = this.#shards.findIndex((shard) => shard.bucket === bucket);
    const shardCount = this.#shards.filter((shard) => shard.bucket === bucket).length;
    for (const { key } of records) {
      // All members of a set belong to the shard of the set's key.
      const shardKey = policy.features.has('sets') ? splitSetMemberKey(key).key : key;
      const index = firstIndex + findShard(shardKey, shardCount);
      this.#sorter.add(String.fromCharCode(index) + key);
    }
    this.#count += records.length;
  }

  /** Yields adjacent ranges that cover every shard, each with at most `maxKeys`. It can be called once. */
  *ranges(maxKeys: number): Generator<KeptRange> {
    const sorted = this.#sorter.sorted();
    let prefixedKey = sorted.next().value;
    for (const [index, shard] of this.#shards.entries()) {
      let after: string | undefined;
      let keys: string[] = [];
      while (prefixedKey?.charCodeAt(0) === index) {
        if (keys.length === maxKeys) {
          const through = keys.at(-1);
          yield { ...shard, after, through, keys };
          after = through;
          keys = [];
        }
        keys.push(prefixedKey.slice(1));
        prefixedKey = sorted.next().value;
      }
      yield { ...shard, after, through: undefined, keys };
    }
  }

  close(): void {
    this.#sorter.close();
  }
}

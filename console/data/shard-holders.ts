/* Questions about the copies of a bucket, which `showBucket` lists. */
import type { BucketDetails, BucketHolder } from '../../src/contract/schemas/buckets.ts';

const isComplete = ({ state }: BucketHolder): boolean => state !== 'pending' && state !== 'joining';

/** Lists the shards that no reachable peer can serve. */
export const listUnavailableShards = ({ placement }: BucketDetails): number[] =>
  placement
    .filter(({ holders }) => !holders.some(({ reachable, state }) => reachable && state === 'serving'))
    .flatMap(({ shard }) => shard ?? []);

/** Names the data of which a peer has the only complete copy, such as "3 of the 8 shards of events". */
export function describeLastCopies(buckets: readonly BucketDetails[], peer: string): string[] {
  return buckets.flatMap(({ name, shards, placement }) => {
    const { length } = placement.filter(({ holders }) => {
      const complete = holders.filter(isComplete);
      return complete.length === 1 && complete[0]?.id === peer;
    });
    if (length === 0) return [];
    return shards === null ? `the bucket ${name}` : `${length} of the ${shards} shards of ${name}`;
  });
}

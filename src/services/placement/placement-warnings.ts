/** Finds settings that are valid, but that do not place a bucket as the operator probably intended. */
import type { Config } from '../../config/config.ts';
import type { BucketDetails, BucketWarning } from '../../contract/schemas/buckets.ts';
import { describeTtlDifference } from '../../model/placement/bucket-ttl.ts';
import { describeConfigDifference } from '../../model/placement/config-buckets.ts';
import { matchesSelectors } from '../../model/placement/selectors.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { ResolvedBucket } from './bucket-names.ts';
import type { BucketName } from '../../model/base/ids.ts';

export function* findPlacementWarnings(
  { placement, inspector, peerId }: Engine,
  config: Config,
  { name, uniqueName, definition, storedNames }: ResolvedBucket,
  details: BucketDetails,
): Iterable<BucketWarning> {
  const declared = config.buckets[name];
  // A config bucket has no definition until a matching peer has started.
  const settings = definition ?? declared;
  const { on = [], replicas = 0 } = settings ?? {};
  const isPlaced = on.length > 0 || replicas > 0;
  const members = isPlaced ? inspector.members() : [];
  const memberLabels = members.map(({ id }) => placement.getLabels(id));
  const countMatching = (selectors: readonly string[]): number =>
    memberLabels.filter((labels) => matchesSelectors(selectors, labels)).length;
  const unmatched = on.filter((selector) => countMatching([selector]) === 0);
  if (unmatched.length > 0) {
    const where = definition ? `with \`bucket update ${uniqueName}\`` : 'in the config';
    yield {
      code: 'no-matching-peer',
      message: `no permanent peer matches ${unmatched.join(' or ')} of bucket '${uniqueName}'`,
      hint: `start a peer with these labels, or correct the selectors ${where}`,
    };
  }
  const matching = countMatching(on);
  if (matching < replicas) {
    yield {
      code: 'too-few-peers',
      message: `bucket '${uniqueName}' needs ${replicas} peers for its replicas, but has ${matching}`,
      hint: `add peers, or run \`rumeur <config> bucket update ${uniqueName} --replicas <count>\``,
    };
  }
  const isIsolated = (storedName: BucketName, shard: number): boolean => {
    if (!inspector.isCopyIsolated(storedName)) return false;
    const holders = details.placement[shard]?.holders ?? [];
    return holders.some(({ id, reachable }) => id !== peerId && reachable);
  };
  // With discovery, a peer dials the other holders by itself. An offline peer needs its network, and no new address.
  if (!config.gossip.discovery && !inspector.isOffline && storedNames.some(isIsolated)) {
    yield {
      code: 'isolated',
      message: `${config.name} has no link to another holder of bucket '${uniqueName}'`,
      hint: 'add a holder to "peers", or also place the bucket on the peers between the holders',
    };
  }
  if (!declared) return;
  const difference = describeConfigDifference(placement, name, declared);
  if (difference !== undefined) {
    yield {
      code: 'config-differs',
      message: `${difference} of ${config.name}`,
      hint: `a config only creates the definition: correct the config, or run \`bucket update ${uniqueName}\``,
    };
  }
  const ttlDifference = describeTtlDifference(placement.catalog, name, declared);
  if (ttlDifference !== undefined) {
    yield {
      code: 'config-differs',
      message: `${ttlDifference} of ${config.name}`,
      hint: `a config only sets the first default TTL: correct the config, or run \`rumeur <config> bucket update ${uniqueName} --ttl <time|never>\``,
    };
  }
}

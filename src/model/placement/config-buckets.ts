/** Relates the buckets of a config file to the catalog. See "Config files" in docs/internals/placement.md. */
import type { PolicyName } from '../policies/policy.ts';
import { createBucketId } from './bucket-ids.ts';
import type { PlacementView } from './placement-view.ts';
import { DEFAULT_REPLICAS } from './statements.ts';
import { type BucketRef, CONFIG_ID } from './stored-names.ts';

export interface ConfigBucket {
  readonly policy: PolicyName;
  readonly on?: readonly string[] | undefined;
  readonly shards?: number | undefined;
  readonly replicas?: number | undefined;
  /** The default TTL in milliseconds. See `bucket-ttl.ts`. */
  readonly ttlMs?: number | undefined;
  /**
   * These apply only to leader buckets. `voters` lists the canonical URLs of the initial voters, or gives
   * their number. `forward` says whether followers forward writes to the leader.
   */
  readonly voters?: readonly string[] | number | undefined;
  readonly forward?: boolean | undefined;
}

/** Whether a config bucket needs a definition in the catalog, because not every peer holds it. */
export const needsDefinition = ({ on = [], shards }: ConfigBucket): boolean =>
  on.length > 0 || shards !== undefined;

/** All peers derive the same id, so that their definitions of one config bucket do not conflict. */
export const toConfigRef = (name: string, { policy, shards }: ConfigBucket): BucketRef => ({
  name,
  id: shards === undefined ? CONFIG_ID : createBucketId('cfg', policy, shards),
});

/** Explains why the cluster overrides a config bucket. Returns `undefined` if they agree. */
export function describeConfigDifference(
  placement: PlacementView,
  name: string,
  configured: ConfigBucket,
): string | undefined {
  const { catalog } = placement;
  const ref = toConfigRef(name, configured);
  if (catalog.isDeleted(ref)) return `bucket '${name}' was deleted, so its entry in the config is ignored`;
  if (!needsDefinition(configured)) return undefined;
  const definition = catalog.get(ref) ?? catalog.find(name)[0];
  const wanted = formatSettings(configured);
  if (!definition) {
    if (!placement.contradictsPlainBucket(name)) return undefined;
    return `bucket '${name}' already exists, and its policy and shards cannot change, so the cluster ignores ${wanted} in the config`;
  }
  const actual = formatSettings(definition);
  if (actual === wanted) return undefined;
  return `the cluster defines bucket '${name}' with ${actual}, and ignores ${wanted} in the config`;
}

function formatSettings({ policy, on = [], shards, replicas = DEFAULT_REPLICAS }: ConfigBucket): string {
  const settings = { policy, on: on.toSorted() };
  if (shards === undefined) return JSON.stringify(settings);
  return JSON.stringify({ ...settings, shards, replicas });
}

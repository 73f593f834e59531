/* The default TTL of a bucket. See "Default TTL" in docs/internals/placement.md. */
import { invalidArgument, RumeurError } from '../base/errors.ts';
import { getPolicy } from '../policies/get-policy.ts';
import { POLICIES, type PolicyName } from '../policies/policy.ts';
import type { ReadonlyCatalog } from './catalog.ts';
import { type ConfigBucket, toConfigRef } from './config-buckets.ts';
import type { TtlStatement } from './statements.ts';
import { type BucketRef, isConnectorsBucket } from './stored-names.ts';

/** Only a config states this revision, so a call wins against a config that has not heard of it. */
const CONFIG_REVISION = 1;

/** Names the feature in errors. */
export const BUCKET_TTL_FEATURE = "a bucket's default TTL";

const listExpiringPolicies = (): PolicyName[] => POLICIES.filter((policy) => getPolicy(policy).canExpire);

/** @throws RumeurError `UNSUPPORTED_BY_POLICY`, `ARGUMENT_INVALID` if the bucket cannot have a default TTL */
export function checkCanHaveTtl(name: string, policy: PolicyName): void {
  if (isConnectorsBucket(name)) {
    throw invalidArgument(`bucket '${name}' cannot have a default TTL, because the connectors need its keys`);
  }
  if (getPolicy(policy).canExpire) return;
  throw new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `bucket '${name}' cannot have a default TTL: values do not expire under the policy "${policy}"`,
    { hint: `omit the TTL, or use one of the policies ${listExpiringPolicies().join(', ')}` },
  );
}

/** Returns the statement with which a call sets a default TTL, or removes it. */
export function createTtlStatement(
  catalog: ReadonlyCatalog,
  { name, id }: BucketRef,
  ttlMs: number | 'never',
): TtlStatement {
  const revision = (catalog.getTtl({ name, id })?.revision ?? CONFIG_REVISION) + 1;
  return { kind: 'ttl', name, id, revision, ...(ttlMs !== 'never' && { ttlMs }) };
}

/** Returns the statement with which a config gives its bucket a default TTL, unless the catalog has one. */
export function findMissingTtlStatement(
  catalog: ReadonlyCatalog,
  name: string,
  configured: ConfigBucket,
): TtlStatement | undefined {
  const { ttlMs } = configured;
  if (ttlMs === undefined) return undefined;
  const ref = toConfigRef(name, configured);
  if (catalog.getTtl(ref) || catalog.isDeleted(ref)) return undefined;
  // The cluster ignores a config entry that has another policy than the definition.
  const policy = catalog.get(ref)?.policy ?? configured.policy;
  if (policy !== configured.policy) return undefined;
  return { kind: 'ttl', ...ref, revision: CONFIG_REVISION, ttlMs };
}

/** Returns the default TTL in milliseconds. The local config applies until the catalog has a statement. */
export function findBucketTtl(
  catalog: ReadonlyCatalog,
  bucket: BucketRef,
  configured: ConfigBucket | undefined,
): number | undefined {
  const statement =
    catalog.getTtl(bucket) ?? (configured && findMissingTtlStatement(catalog, bucket.name, configured));
  if (statement?.id !== bucket.id) return undefined;
  // Two configs may give one name different policies.
  const policy = catalog.get(bucket)?.policy ?? configured?.policy;
  return policy && getPolicy(policy).canExpire ? statement.ttlMs : undefined;
}

/** Explains why the cluster overrides the TTL of a config bucket. Returns `undefined` if they agree. */
export function describeTtlDifference(
  catalog: ReadonlyCatalog,
  name: string,
  configured: ConfigBucket,
): string | undefined {
  const statement = catalog.getTtl(toConfigRef(name, configured));
  if (!statement || statement.ttlMs === configured.ttlMs) return undefined;
  // A config need not repeat what a call has set.
  if (configured.ttlMs === undefined && statement.revision !== CONFIG_REVISION) return undefined;
  return `the cluster gives bucket '${name}' ${formatTtl(statement)}, although there is ${formatTtl(configured)} in the config`;
}

const formatTtl = ({ ttlMs }: Pick<ConfigBucket, 'ttlMs'>): string =>
  ttlMs === undefined ? 'no default TTL' : `a default TTL of ${ttlMs} ms`;

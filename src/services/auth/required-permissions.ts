import {
  type Access,
  ALL_KEYS,
  CLUSTER,
  EVERYWHERE,
  type Keys,
  SOME_KEY,
  TOPICS,
} from '../../model/security/grant.ts';
import { CONNECTORS_BUCKET } from '../../model/base/ids.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { parseList } from '../../contract/key-value-validation.ts';
import type { Action, Resource } from '../../contract/operation.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { getCommonPrefix } from '../../model/base/wildcard-pattern.ts';
import type { Services } from '../services.ts';

/** An operation that a caller wants to run. */
export interface AccessRequest {
  readonly operation: Action;
  /** The first argument, not yet validated. */
  readonly subject: unknown;
  readonly options: Options;
}

export type Permission = readonly [access: Access, bucket: string, keys: Keys];

interface Rule {
  /**
   * Describes the required grant, for the error message. The text must not reveal which buckets or keys
   * exist.
   */
  readonly on: string;
  readonly permissions: (request: AccessRequest, services: Pick<Services, 'consensus'>) => Permission[];
}

/**
 * Keys are validated only after authorization, so the key may not be a string at this point. In that case,
 * require a grant on all keys.
 */
const toKeys = (key: unknown): Keys => (typeof key === 'string' ? key : ALL_KEYS);

/** The values of `needsRead`. A request whose outcome reveals stored data also needs the `read` grant. */
const REVEALS_DATA = true;
const REVEALS_NOTHING = false;

function keyPermissions(
  { operation, options }: AccessRequest,
  key: unknown,
  needsRead: boolean,
): Permission[] {
  const accesses: Access[] = needsRead ? [operation.access, 'read'] : [operation.access];
  return accesses.map((access) => [access, getBucket(options), toKeys(key)]);
}

/**
 * Returns the permissions for one item of a batch: a key, a `[key, value]` pair, or a change. A change with
 * `ifVersion` also requires `read`, because its outcome reveals the key's version.
 */
function itemPermissions(request: AccessRequest, item: unknown): Permission[] {
  if (typeof item !== 'object' || item === null) return keyPermissions(request, item, REVEALS_NOTHING);
  if (Array.isArray(item)) return keyPermissions(request, item[0], REVEALS_NOTHING);
  const { key, ifVersion } = item as Readonly<Record<string, unknown>>;
  return keyPermissions(request, key, ifVersion !== undefined);
}

/**
 * Returns the permissions that a batch requires. The first permission in the result requires access to at
 * least one key of the bucket. That permission ensures that the caller is checked even if the batch is empty
 * or its HTTP body has not been read yet.
 */
function listPermissions(request: AccessRequest): Permission[] {
  const { operation, subject = [], options } = request;
  if (!Array.isArray(subject)) return keyPermissions(request, undefined, REVEALS_DATA);
  const items = parseList(subject, 'keys').flatMap((item) => itemPermissions(request, item));
  return [[operation.access, getBucket(options), SOME_KEY], ...items];
}

/**
 * Returns the permissions for one item of a transaction. A check needs only `read`. An increment or a patch needs
 * `read` too, because its outcome reveals stored data.
 */
function transactionPermissions(item: unknown, options: Options): Permission[] {
  const fields = (item ?? {}) as Readonly<Record<string, unknown>>;
  const { bucket = getBucket(options), key, version, incr, patch } = fields;
  const bucketName = typeof bucket === 'string' ? bucket : EVERYWHERE;
  const read: Permission = ['read', bucketName, toKeys(key)];
  const write: Permission = ['write', bucketName, toKeys(key)];
  if (version !== undefined) return [read];
  if (incr !== undefined || patch !== undefined) return [write, read];
  return [write];
}

/**
 * Returns the leader bucket that a request targets. Returns `EVERYWHERE` if the request names no bucket and
 * no default leader bucket exists. In that case, only a caller with a grant on all buckets passes
 * authorization, so only such a caller can learn that the bucket is missing.
 */
const resolveConsensusBucket = ({ bucket }: Options, services: Pick<Services, 'consensus'>): string =>
  bucket ?? services.consensus.findDefaultName() ?? EVERYWHERE;

const toTopicKeys = (pattern: unknown): Keys =>
  typeof pattern === 'string' && pattern.includes('*')
    ? { prefix: getCommonPrefix({ pattern }) }
    : toKeys(pattern);

const rangeRule = (needsRead: (options: Options) => boolean): Rule => ({
  on: 'all keys with the given prefix, or on the whole bucket if no prefix is given',
  permissions: ({ operation, options }) => {
    const accesses: Access[] = needsRead(options) ? [operation.access, 'read'] : [operation.access];
    return accesses.map((access) => [access, getBucket(options), { prefix: getCommonPrefix(options) }]);
  },
});

const wholeBucketRule = (bucket: string): Rule => ({
  on: `${bucket}:*`,
  permissions: ({ operation }) => [[operation.access, bucket, ALL_KEYS]],
});

/** The grants that each kind of resource requires. */
export const PERMISSION_RULES: Readonly<Record<Resource, Rule>> = {
  key: {
    on: 'the requested bucket and key',
    permissions: (request) => {
      const { ifVersion, lease } = request.options;
      const needsRead = ifVersion !== undefined || lease !== undefined;
      return keyPermissions(request, request.subject, needsRead);
    },
  },
  content: {
    on: 'the requested bucket and key',
    permissions: (request) => keyPermissions(request, request.subject, REVEALS_DATA),
  },
  keyList: {
    on: 'each of these keys of this bucket',
    permissions: listPermissions,
  },
  transaction: {
    on: 'the bucket and key of each check and write',
    permissions: ({ subject = [], options }) =>
      parseList(subject, 'checks and writes').flatMap((item) => transactionPermissions(item, options)),
  },
  // A dry run also requires `read`. Otherwise a caller could discover the keys by repeating dry runs with
  // longer and longer prefixes.
  range: rangeRule(({ dryRun }) => dryRun === true),
  rangeContent: rangeRule(() => REVEALS_DATA),
  topic: {
    on: `this topic of ${TOPICS}`,
    permissions: ({ operation, subject }) => [[operation.access, TOPICS, toKeys(subject)]],
  },
  topics: {
    on: `all of ${TOPICS} that the pattern matches`,
    permissions: ({ operation, subject }) => [[operation.access, TOPICS, toTopicKeys(subject)]],
  },
  lock: {
    on: 'the name of the lock, as a key of its bucket',
    permissions: ({ operation, subject, options }, services) => [
      [operation.access, resolveConsensusBucket(options, services), toKeys(subject)],
    ],
  },
  consensusBucket: {
    on: 'the whole bucket',
    permissions: ({ operation, options }, services) => [
      [operation.access, resolveConsensusBucket(options, services), ALL_KEYS],
    ],
  },
  cluster: wholeBucketRule(CLUSTER),
  everything: wholeBucketRule(EVERYWHERE),
  trust: wholeBucketRule(EVERYWHERE),
  own: { on: 'nothing', permissions: () => [] },
};

/** A write to the state bucket can pause a connector or make it skip records, so it requires `admin`. */
export function protectConnectors(permission: Permission): Permission {
  const [access, bucket, keys] = permission;
  return access === 'write' && toUserName(bucket) === CONNECTORS_BUCKET
    ? ['admin', bucket, keys]
    : permission;
}

/**
 * Whether the request changes which peers or clients are trusted. Such a request needs a token even in
 * permissive mode, because its effect remains after that mode is turned off.
 */
export const changesTrust = ({ operation, options }: AccessRequest): boolean =>
  operation.resource === 'trust' || options.evict === true;

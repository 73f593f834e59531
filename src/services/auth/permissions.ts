import { RumeurError } from '../../model/base/errors.js';
import {
  type Access,
  ALL_KEYS,
  CLUSTER,
  EVERYWHERE,
  type Keys,
  SOME_KEY,
  TOPICS,
} from '../../model/security/grant.js';
import { listOf } from '../../contract/values.js';
import type { Action, Resource } from '../../contract/operation.js';
import { getBucket, type Options } from '../../contract/options.js';
import { getCommonPrefix } from '../../contract/pattern.js';
import type { Services } from '../services.js';

/** An operation that a caller wants to run. */
export interface AccessRequest {
  readonly act: Action;
  /** The first argument, not checked yet. */
  readonly subject: unknown;
  readonly options: Options;
}

export type Permission = readonly [access: Access, bucket: string, keys: Keys];

interface Rule {
  /** On what the grant must be, for a refusal: in words that are the same whatever exists. */
  readonly on: string;
  readonly permissions: (request: AccessRequest, service: Services) => Permission[];
}

/** What is no key is refused later; until then it counts as all of them. */
const toKeys = (given: unknown): Keys => (typeof given === 'string' ? given : ALL_KEYS);

function keyPermissions({ act, options }: AccessRequest, key: unknown, needsRead: boolean): Permission[] {
  const accesses: Access[] = needsRead ? [act.access, 'read'] : [act.access];
  return accesses.map((access) => [access, getBucket(options), toKeys(key)]);
}

/** An item is a key, a `[key, value]` pair, or a change. A condition reveals the version, so it needs `read`. */
function itemPermissions(request: AccessRequest, item: unknown): Permission[] {
  if (typeof item !== 'object' || item === null) return keyPermissions(request, item, false);
  if (Array.isArray(item)) return keyPermissions(request, item[0], false);
  const { key, ifVersion } = item as Readonly<Record<string, unknown>>;
  return keyPermissions(request, key, ifVersion !== undefined);
}

/** The first need is all that is known of a list that is empty, or still to come as a body. */
function listPermissions(request: AccessRequest): Permission[] {
  const { act, subject = [], options } = request;
  if (!Array.isArray(subject)) return keyPermissions(request, undefined, true);
  const items = listOf(subject, 'keys').flatMap((item) => itemPermissions(request, item));
  return [[act.access, getBucket(options), SOME_KEY], ...items];
}

/** That none is the usual one is for him to hear who may know all of them. */
function resolveConsensusBucket({ bucket }: Options, service: Services): string {
  try {
    return bucket ?? service.consensus.bucket().name;
  } catch (error) {
    if (error instanceof RumeurError && error.code === 'UNSUPPORTED_BY_POLICY') return EVERYWHERE;
    throw error;
  }
}

const toTopicKeys = (pattern: unknown): Keys =>
  typeof pattern === 'string' && pattern.includes('*')
    ? { prefix: getCommonPrefix({ pattern }) }
    : toKeys(pattern);

const wholeBucketRule = (bucket: string): Rule => ({
  on: `${bucket}:*`,
  permissions: ({ act }) => [[act.access, bucket, ALL_KEYS]],
});

/** Which grants it takes to touch something. */
export const PERMISSION_RULES: Readonly<Record<Resource, Rule>> = {
  key: {
    on: 'this key of this bucket',
    permissions: (request) =>
      keyPermissions(request, request.subject, request.options.ifVersion !== undefined),
  },
  content: {
    on: 'this key of this bucket',
    permissions: (request) => keyPermissions(request, request.subject, true),
  },
  keyList: {
    on: 'each of these keys of this bucket',
    permissions: listPermissions,
  },
  range: {
    on: 'all keys with the prefix that is named, without one on the whole bucket',
    permissions: ({ act, options }) => {
      // Dry runs with longer and longer prefixes would list the keys, without changing anything.
      const accesses: Access[] = options.dryRun === true ? [act.access, 'read'] : [act.access];
      return accesses.map((access) => [access, getBucket(options), { prefix: getCommonPrefix(options) }]);
    },
  },
  topic: {
    on: `this topic of ${TOPICS}`,
    permissions: ({ act, subject }) => [[act.access, TOPICS, toKeys(subject)]],
  },
  topics: {
    on: `all of ${TOPICS} that the pattern means`,
    permissions: ({ act, subject }) => [[act.access, TOPICS, toTopicKeys(subject)]],
  },
  lock: {
    on: 'the name of the lock, as a key of its bucket',
    permissions: ({ act, subject, options }, service) => [
      [act.access, resolveConsensusBucket(options, service), toKeys(subject)],
    ],
  },
  consensusBucket: {
    on: 'the whole bucket',
    permissions: ({ act, options }, service) => [
      [act.access, resolveConsensusBucket(options, service), ALL_KEYS],
    ],
  },
  cluster: wholeBucketRule(CLUSTER),
  everything: wholeBucketRule(EVERYWHERE),
  trust: wholeBucketRule(EVERYWHERE),
  own: { on: 'nothing', permissions: () => [] },
};

/** Whether it is about who gets in, which outlasts permissive mode. */
export const changesTrust = ({ act, options }: AccessRequest): boolean =>
  act.resource === 'trust' || options.evict === true;

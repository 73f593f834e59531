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
import { prefixIn } from '../../contract/pattern.js';
import type { Services } from '../services.js';

/** What somebody asks for. */
export interface Wish {
  readonly act: Action;
  /** The first argument, not checked yet. */
  readonly subject: unknown;
  readonly options: Options;
}

export type Need = readonly [access: Access, bucket: string, keys: Keys];

interface Rule {
  /** On what the grant must be, for a refusal: in words that are the same whatever exists. */
  readonly on: string;
  readonly needs: (wish: Wish, service: Services) => Need[];
}

/** What is no key is refused later; until then it counts as all of them. */
const keyIn = (given: unknown): Keys => (typeof given === 'string' ? given : ALL_KEYS);

function ofKey({ act, options }: Wish, key: unknown, isTold: boolean): Need[] {
  const accesses: Access[] = isTold ? [act.access, 'read'] : [act.access];
  return accesses.map((access) => [access, getBucket(options), keyIn(key)]);
}

/** An item is a key, a `[key, value]` pair, or a change. A condition reveals the version, so it needs `read`. */
function ofItem(wish: Wish, item: unknown): Need[] {
  if (typeof item !== 'object' || item === null) return ofKey(wish, item, false);
  if (Array.isArray(item)) return ofKey(wish, item[0], false);
  const { key, ifVersion } = item as Readonly<Record<string, unknown>>;
  return ofKey(wish, key, ifVersion !== undefined);
}

/** The first need is all that is known of a list that is empty, or still to come as a body. */
function ofList(wish: Wish): Need[] {
  const { act, subject = [], options } = wish;
  if (!Array.isArray(subject)) return ofKey(wish, undefined, true);
  const items = listOf(subject, 'keys').flatMap((item) => ofItem(wish, item));
  return [[act.access, getBucket(options), SOME_KEY], ...items];
}

/** That none is the usual one is for him to hear who may know all of them. */
function ledBucketOf({ bucket }: Options, service: Services): string {
  try {
    return bucket ?? service.consensus.bucket().name;
  } catch (error) {
    if (error instanceof RumeurError && error.code === 'UNSUPPORTED_BY_POLICY') return EVERYWHERE;
    throw error;
  }
}

const topicsIn = (pattern: unknown): Keys =>
  typeof pattern === 'string' && pattern.includes('*') ? { prefix: prefixIn({ pattern }) } : keyIn(pattern);

const whole = (bucket: string): Rule => ({
  on: `${bucket}:*`,
  needs: ({ act }) => [[act.access, bucket, ALL_KEYS]],
});

/** Which grants it takes to touch something. */
export const RULES: Readonly<Record<Resource, Rule>> = {
  key: {
    on: 'this key of this bucket',
    needs: (wish) => ofKey(wish, wish.subject, wish.options.ifVersion !== undefined),
  },
  content: { on: 'this key of this bucket', needs: (wish) => ofKey(wish, wish.subject, true) },
  keyList: {
    on: 'each of these keys of this bucket',
    needs: ofList,
  },
  range: {
    on: 'all keys with the prefix that is named, without one on the whole bucket',
    needs: ({ act, options }) => {
      // Dry runs with longer and longer prefixes would list the keys, without changing anything.
      const accesses: Access[] = options.dryRun === true ? [act.access, 'read'] : [act.access];
      return accesses.map((access) => [access, getBucket(options), { prefix: prefixIn(options) }]);
    },
  },
  topic: {
    on: `this topic of ${TOPICS}`,
    needs: ({ act, subject }) => [[act.access, TOPICS, keyIn(subject)]],
  },
  topics: {
    on: `all of ${TOPICS} that the pattern means`,
    needs: ({ act, subject }) => [[act.access, TOPICS, topicsIn(subject)]],
  },
  lock: {
    on: 'the name of the lock, as a key of its bucket',
    needs: ({ act, subject, options }, service) => [
      [act.access, ledBucketOf(options, service), keyIn(subject)],
    ],
  },
  consensusBucket: {
    on: 'the whole bucket',
    needs: ({ act, options }, service) => [[act.access, ledBucketOf(options, service), ALL_KEYS]],
  },
  cluster: whole(CLUSTER),
  everything: whole(EVERYWHERE),
  trust: whole(EVERYWHERE),
  own: { on: 'nothing', needs: () => [] },
};

/** Whether it is about who gets in, which outlasts permissive mode. */
export const isAboutTrust = ({ act, options }: Wish): boolean =>
  act.resource === 'trust' || options.evict === true;

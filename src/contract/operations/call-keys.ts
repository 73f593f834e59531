import { getItemKey, OPERATION_TABLE, type OperationTraits } from './operation-table.ts';
import type { OperationName } from './operation-map.ts';
import type { KeyAccess } from './call-order.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** Returns a string option. The options need not be valid, because the peer validates them. */
export function getTextOption(options: unknown, name: string): string | undefined {
  const value = isRecord(options) ? options[name] : undefined;
  return typeof value === 'string' ? value : undefined;
}

export const getBucketOption = (options: unknown): string => getTextOption(options, 'bucket') ?? 'default';

/**
 * A tag takes part in the order as a key that starts with this unpaired surrogate, which no valid key does. A write
 * with the tag reads that key, and an `invalidate` clears it.
 */
const TAG_MARK = '\udc00';

/**
 * Lists the distinct keys and tags that a call names, or the prefix of a bulk delete, each after its bucket and a
 * space. A change of a bucket has the empty prefix.
 */
export function listCallKeys(name: OperationName, argument: unknown, options: unknown): string[] {
  const traits = OPERATION_TABLE[name];
  const { subject } = traits;
  if (traits.changes === 'bucket') return [`${getItemKey(argument)} `];
  const bucket = getBucketOption(options);
  if (findPrefixAccess(traits)) {
    const tag = getTextOption(options, 'tag');
    const prefix = tag === undefined ? getTextOption(options, 'prefix') : TAG_MARK + tag;
    return [`${bucket} ${prefix ?? ''}`];
  }
  if (subject === 'key') return [`${bucket} ${getItemKey(argument)}`, ...listTagKeys(bucket, options)];
  if (subject !== 'keyList' && subject !== 'transaction') return [];
  if (!Array.isArray(argument)) return [];
  const keys = new Set<string>();
  for (const item of argument.filter(getItemKey)) {
    // An item of a transaction may name its own bucket.
    const itemBucket = getTextOption(item, 'bucket') ?? bucket;
    keys.add(`${itemBucket} ${getItemKey(item)}`);
    for (const tagKey of listTagKeys(itemBucket, item)) keys.add(tagKey);
  }
  for (const tagKey of listTagKeys(bucket, options)) keys.add(tagKey);
  return [...keys];
}

function listTagKeys(bucket: string, options: unknown): string[] {
  const tags = isRecord(options) && options['tags'];
  return Array.isArray(tags)
    ? [...new Set(tags.map((tag) => `${bucket} ${TAG_MARK}${getItemKey(tag)}`))]
    : [];
}

/** Returns the access of a call for which `listCallKeys` lists a prefix. */
export function findPrefixAccess({ subject, changes }: OperationTraits): KeyAccess | undefined {
  if (changes === 'bucket') return 'bucket';
  return subject === 'prefix' || changes === 'range' ? 'clear' : undefined;
}

/**
 * Lists the keys that a call only reads: its tags, and those that a transaction checks but does not write.
 * @param keys from `listCallKeys`
 */
export function listReadOnlyKeys(
  name: OperationName,
  argument: unknown,
  options: unknown,
  keys: readonly string[],
): string[] {
  const isTransaction = OPERATION_TABLE[name].subject === 'transaction' && Array.isArray(argument);
  const writes = isTransaction ? argument.filter((item) => !isCheck(item)) : undefined;
  const writtenKeys = writes && new Set(listCallKeys(name, writes, options));
  return keys.filter((key) => isTag(key) || writtenKeys?.has(key) === false);
}

/**
 * Lists the keys that a transaction only increments, without a bound. In gossip buckets, such transactions may
 * overlap and share a flush. In leader buckets, they would conflict.
 */
export function listIncrementKeys(name: OperationName, argument: unknown, options: unknown): string[] {
  if (OPERATION_TABLE[name].subject !== 'transaction' || !Array.isArray(argument)) return [];
  const otherItems = argument.filter((item) => !isUnboundedIncrement(item));
  const otherKeys = new Set(listCallKeys(name, otherItems, options));
  return listCallKeys(name, argument.filter(isUnboundedIncrement), options).filter(
    (key) => !otherKeys.has(key),
  );
}

/**
 * Lists the members that a call adds to a set or removes, each as a key that starts with the key of the set. Calls
 * with different members have the same results in any order.
 * @param setKey from `listCallKeys`
 */
export function listMemberKeys({ effect }: OperationTraits, setKey: string, members: unknown): string[] {
  if (effect !== 'addMembers' && effect !== 'removeMembers') return [];
  const list: unknown[] = Array.isArray(members) ? members : [members];
  return [...new Set(list.map((member) => `${setKey}\0${getItemKey(member)}`))];
}

const isUnboundedIncrement = (item: unknown): boolean =>
  isRecord(item) && item['incr'] !== undefined && (item['min'] ?? item['max']) === undefined;

/** Returns the bucket of an item of `listCallKeys`. */
export const getKeyBucket = (key: string): string => key.slice(0, key.indexOf(' '));

/** Whether an item of `listCallKeys` names a tag. */
export const isTag = (key: string): boolean => key[key.indexOf(' ') + 1] === TAG_MARK;
const isCheck = (item: unknown): boolean => isRecord(item) && item['version'] !== undefined;

import { getItemKey, OPERATION_TABLE } from './operation-table.ts';
import type { OperationName } from './operation-map.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** Returns a string option. The options need not be valid, because the peer validates them. */
export function getTextOption(options: unknown, name: string): string | undefined {
  const value = isRecord(options) ? options[name] : undefined;
  return typeof value === 'string' ? value : undefined;
}

export const getBucketOption = (options: unknown): string => getTextOption(options, 'bucket') ?? 'default';

/** Lists the distinct keys that a call names, or the prefix of a `clear`, each after its bucket and a space. */
export function listCallKeys(name: OperationName, argument: unknown, options: unknown): string[] {
  const { subject } = OPERATION_TABLE[name];
  const bucket = getBucketOption(options);
  if (subject === 'prefix') return [`${bucket} ${getTextOption(options, 'prefix') ?? ''}`];
  if (subject === 'key') return [`${bucket} ${getItemKey(argument)}`];
  if (subject !== 'keyList' && subject !== 'transaction') return [];
  if (!Array.isArray(argument)) return [];
  // An item of a transaction may name its own bucket.
  const toKey = (item: unknown): string => `${getTextOption(item, 'bucket') ?? bucket} ${getItemKey(item)}`;
  return [...new Set(argument.filter(getItemKey).map(toKey))];
}

/** Lists the keys that a transaction checks but does not write. Returns `undefined` for any other call. */
export function listReadOnlyKeys(
  name: OperationName,
  argument: unknown,
  options: unknown,
): string[] | undefined {
  if (OPERATION_TABLE[name].subject !== 'transaction' || !Array.isArray(argument)) return undefined;
  const writes = argument.filter((item) => !isCheck(item));
  const writtenKeys = new Set(listCallKeys(name, writes, options));
  return listCallKeys(name, argument, options).filter((key) => !writtenKeys.has(key));
}

const isCheck = (item: unknown): boolean => isRecord(item) && item['version'] !== undefined;

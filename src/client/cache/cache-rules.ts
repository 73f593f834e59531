import { checkKeyPart, checkString, checkOptionNames } from '../../contract/key-value-validation.ts';
import type { CacheRule } from '../../contract/types/cache.ts';
import { invalidArgument } from '../../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import { isRecord } from '../../model/base/is-json.ts';
import { parseMaxBytes } from '../entry-size.ts';

const EXAMPLE = "example: cache: [{ prefix: 'page:' }]";

export interface ParsedCacheRule {
  readonly bucket: string;
  readonly prefix: string;
  readonly maxBytes: number;
}

/** Validates the option `cache`, and fills in its defaults. @throws `ARGUMENT_INVALID` */
export function parseCacheRules(input: unknown = []): ParsedCacheRule[] {
  if (!Array.isArray(input)) throw invalidArgument('option "cache" must be an array', EXAMPLE);
  const rules = Array.from(input, parseRule);
  for (const rule of rules) {
    const others = rules.filter((other) => other !== rule && other.bucket === rule.bucket);
    const wider = others.find(({ prefix }) => rule.prefix.startsWith(prefix));
    if (!wider) continue;
    throw invalidArgument(
      `the cached prefixes '${wider.prefix}' and '${rule.prefix}' overlap`,
      'remove one of them',
    );
  }
  return rules;
}

function parseRule(rule: unknown): ParsedCacheRule {
  if (!isRecord(rule)) throw invalidArgument('each item of the option "cache" must be an object', EXAMPLE);
  const { prefix, bucket = DEFAULT_BUCKET, maxBytes } = rule as Partial<CacheRule>;
  checkOptionNames(rule, ['prefix', 'bucket', 'maxBytes']);
  checkKeyPart(prefix, 'the prefix of a cache');
  checkString(bucket, 'the bucket of a cache');
  return { bucket, prefix, maxBytes: parseMaxBytes(maxBytes) };
}

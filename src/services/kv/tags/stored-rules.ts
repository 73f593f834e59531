/** Converts between an invalidation rule and its entry in the bucket. The entry expires with the rule. */
import * as z from 'zod';
import { type BucketName, MAX_KEY_BYTES } from '../../../model/base/ids.ts';
import type { Entry } from '../../../model/entry.ts';
import { hashText, RULE_PREFIX } from '../../../model/idempotency-record-keys.ts';
import { createStamp, stampMillis } from '../../../model/timestamp.ts';
import { getExpiry } from '../../../model/ttl.ts';
import type { PutOp } from '../../../model/write-op.ts';
import { type InvalidationRule, RULE_LIFETIME_MS, toRuleId } from './invalidation-rules.ts';

const text = z.string().max(MAX_KEY_BYTES);
const storedFilter = z.object({
  tag: text.exactOptional(),
  prefix: text.exactOptional(),
  pattern: text.exactOptional(),
  from: text.exactOptional(),
  to: text.exactOptional(),
});
const storedRule = z.object({ caller: text, filter: storedFilter.strict() });

export function toRuleOp({ caller, bucket, filter, before }: InvalidationRule): PutOp {
  return {
    key: RULE_PREFIX + hashText(toRuleId(caller, bucket, filter)),
    value: JSON.stringify({ caller, filter }),
    expiresAt: stampMillis(before) + RULE_LIFETIME_MS,
  };
}

function readValue(entry: Entry): unknown {
  try {
    return JSON.parse(entry.value ?? 'null');
  } catch {
    // The entry is damaged or gone, or the store has failed. A reopened store loads its rules again.
    return undefined;
  }
}

/** Returns `undefined` if the entry is malformed or unreadable. */
export function parseRule(bucket: BucketName, entry: Entry): InvalidationRule | undefined {
  const stored = storedRule.safeParse(readValue(entry)).data;
  if (!stored) return undefined;
  const invalidatedAt = getExpiry(entry) - RULE_LIFETIME_MS;
  if (invalidatedAt < 0 || invalidatedAt === Infinity) return undefined;
  // Cap the rule at the entry's own timestamp. A peer that has received the entry gives its new writes later
  // timestamps, so the rule cannot delete them.
  const beforeMs = Math.min(invalidatedAt, stampMillis(entry.stamp));
  return { ...stored, bucket, before: createStamp(beforeMs) };
}

/* Builds and validates restore entries. The CLI and the peer share this file. */
import { checkKey } from '../../contract/key-value-validation.ts';
import { STORED_CODEC } from '../../contract/value-codec.ts';
import type { Cell } from '../../model/cell.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { listTotals } from '../../model/policies/counter-sum.ts';
import { withoutRestoredCopies } from '../../model/policies/without-restored-copies.ts';
import { findLastExpiry } from '../../model/ttl.ts';
import type { RestoreLimits, RestoreEntry } from '../../contract/types/restore.ts';
import { invalidArgument } from '../../model/base/errors.ts';

/** Converts the visible writes of a key to what a reader sees: each sibling, or the sum of a counter. */
export function toRestoreEntries(
  { aggregate, keepsSiblings }: Policy,
  visible: Cell,
  cell: Cell,
): RestoreEntry[] {
  const [first] = visible;
  if (!first) return [];
  if (aggregate) {
    const expiry = findLastExpiry(visible);
    const expiresAt = expiry < Infinity ? expiry : undefined;
    const totals = listTotals(visible);
    return [{ key: first.key, value: aggregate.combine(visible, cell), expiresAt, totals }];
  }
  // A member of a set has one write for each peer that has added it concurrently. One of them is enough.
  const writes = keepsSiblings ? withoutRestoredCopies(visible) : visible.slice(-1);
  return writes.map(({ key, value, meta }) => ({
    key,
    value: value as string,
    expiresAt: meta?.expiresAt,
    tags: meta?.tags,
  }));
}

/**
 * Validates the entries of one key, and returns them with their values in the stored form.
 * @throws RumeurError `ARGUMENT_INVALID`, and the errors of a write with an invalid key or value
 */
export function parseKeyEntries(
  policy: Policy,
  limits: RestoreLimits,
  entries: readonly RestoreEntry[],
): RestoreEntry[] {
  const max = policy.keepsSiblings ? limits.siblings : 1;
  if (entries.length > max) {
    throw invalidArgument(
      `a key has ${entries.length} concurrent values; the limit is ${max}`,
      'only a siblings bucket accepts several values, up to limits.siblings',
    );
  }
  return entries.map(({ key, value, expiresAt, tags, totals }) => {
    checkKey(key);
    const hasUnsupportedTtl = expiresAt !== undefined && !policy.canExpire;
    const hasUnsupportedTags = tags !== undefined && !policy.features.has('metadata');
    if (hasUnsupportedTtl || hasUnsupportedTags) {
      throw invalidArgument(`the policy "${policy.name}" does not support the TTL or the tags of an entry`);
    }
    const text = STORED_CODEC.encode(value, limits, {});
    if (policy.aggregate && !Number.isSafeInteger(Number(text))) {
      throw invalidArgument('the value of a counter must be a safe integer');
    }
    return { key, value: text, expiresAt, tags, totals };
  });
}

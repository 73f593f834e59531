/* The stored form of erasure rules. See "Erasure rules" in docs/internals/protocol.md. */
import * as z from 'zod';
import { MAX_KEY_BYTES } from '../base/ids.ts';
import { tryParseJson } from '../base/is-json.ts';
import type { Entry } from '../entry.ts';
import { RULE_PREFIX } from '../idempotency-record-keys.ts';
import { stampMillis } from '../timestamp.ts';
import { getExpiry } from '../ttl.ts';
import type { PutOp } from '../write-op.ts';
import type { ErasureRule } from './erasure-rule.ts';

/** The content of one entry: the rule of one call, or a page of rules. */
export interface RuleEntry {
  readonly rules: readonly ErasureRule[];
  /** For a page, the ids of the entries whose rules it has taken over. */
  readonly replaces?: readonly string[] | undefined;
  /** Set if the author applies the rule to its own values while it writes the entry. */
  readonly isApplied?: true | undefined;
}

/** Protocol 18 removes an entry at its expiry, which is this long after its rule. Later versions ignore it. */
const EXPIRY_MS = 60_000;
/** Twelve characters have 72 random bits. */
export const RULE_ID_LENGTH = 12;

const text = z.string().max(MAX_KEY_BYTES);
const filterSchema = z.strictObject({
  tag: text.exactOptional(),
  prefix: text.exactOptional(),
  pattern: text.exactOptional(),
  from: text.exactOptional(),
  to: text.exactOptional(),
});
const entrySchema = z.object({
  rules: z.array(z.tuple([z.int().nonnegative(), filterSchema])),
  replaces: z.array(text).optional(),
  isApplied: z.literal(true).optional(),
});
const protocol18Schema = z.object({ filter: filterSchema });

export const toRuleKey = (id: string): string => RULE_PREFIX + id;
export const readRuleId = (key: string): string => key.slice(RULE_PREFIX.length);

/** @param id is random, so that no entry overwrites another */
export function toRuleOp(id: string, { rules, replaces, isApplied }: RuleEntry): PutOp {
  const rows = rules.map(({ before, filter }) => [before, filter]);
  const latest = rules.reduce((time, { before }) => Math.max(time, before), 0);
  const value = JSON.stringify({ rules: rows, replaces, isApplied });
  return { key: toRuleKey(id), value, expiresAt: latest + EXPIRY_MS };
}

/** A damaged entry has no rules. */
export function parseRuleEntry(entry: Entry): RuleEntry {
  // A peer that has received the entry gives its new writes later timestamps, so no rule may exceed this time.
  const writtenAt = stampMillis(entry.stamp);
  const json = tryParseJson(entry.value ?? '');
  const stored = entrySchema.safeParse(json).data;
  if (stored) {
    const rules = stored.rules.map(([before, filter]) => ({ filter, before: Math.min(before, writtenAt) }));
    return { rules, replaces: stored.replaces, isApplied: stored.isApplied };
  }
  const filter = protocol18Schema.safeParse(json).data?.filter;
  const before = Math.min(getExpiry(entry) - EXPIRY_MS, writtenAt);
  return { rules: filter ? [{ filter, before }] : [] };
}

import { nanoid } from 'nanoid';
import { RumeurError } from '../../../model/base/errors.ts';
import { FairShare } from '../../../model/base/fair-share.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { createStamp, maxStamp, type Stamp } from '../../../model/timestamp.ts';
import { processHeap } from '../../../runtime/js-heap.ts';
import { PrefixIndex } from '../../../model/base/prefix-index.ts';
import { type InvalidateFilter, createMatcher, getCommonPrefix } from '../../../contract/wildcard-pattern.ts';
import { compareUtf8 } from '../../../model/base/compare-utf8.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import { RuleHistory } from './rule-history.ts';

/** How long an invalidation rule keeps applying to writes that arrive from other peers, in milliseconds. */
export const RULE_LIFETIME_MS = 60_000;
/**
 * The memory limit for all invalidation rules of a peer. A single caller may use half of this limit, which is
 * enough to invalidate about 70,000 tags or 1,500 patterns a minute. The limit is lower if the heap is
 * smaller than 2 GiB, because the peer keeps accepting invalidations even when its heap is full.
 */
export const MAX_RULE_BYTES = Math.min(128 * 2 ** 20, Math.floor(processHeap.maxBytes / 16));
/** Other peers' rules cannot raise the memory usage above this. The rest is kept for this peer's callers. */
const MAX_BYTES_AFTER_ADOPTION = 0.75 * MAX_RULE_BYTES;
/** The memory limit for the rules that only leases still need. */
export const MAX_RULE_HISTORY_BYTES = Math.floor(MAX_RULE_BYTES / 8);
/** Estimated heap bytes of a rule and of its entry in the store, apart from its text. */
const RULE_OVERHEAD_BYTES = 890;
/**
 * If a rule needs pattern matching, its size is multiplied by this factor. This accounts for the cost of
 * testing the rule against many writes.
 */
const MATCHING_FACTOR = 45;

/** The filter of `invalidate`, or the range of `clear`. */
export type RuleFilter = InvalidateFilter & Pick<IndexRange, 'from' | 'to'>;

/** Whether an invalidation selects the value with this key and these tags. */
export type Selector = (key: string, tags: readonly string[]) => boolean;

export function buildSelector({ tag, prefix = '', pattern = '*', from = '', to }: RuleFilter): Selector {
  const matches = createMatcher(pattern);
  return (key, tags) => {
    if (!key.startsWith(prefix)) return false;
    if (compareUtf8(key, from) < 0) return false;
    if (to !== undefined && compareUtf8(key, to) >= 0) return false;
    if (!matches(key)) return false;
    return tag === undefined || tags.includes(tag);
  };
}

export interface InvalidationRule {
  /** The hashed id of the caller, whose quota the rule uses. */
  readonly caller: string;
  readonly bucket: BucketName;
  readonly filter: RuleFilter;
  /** The rule applies only to writes with an earlier timestamp than this. */
  readonly before: Stamp;
}

/** A repeated invalidation has the same id. */
export const toRuleId = (caller: string, bucket: BucketName, filter: RuleFilter): string =>
  JSON.stringify([caller, bucket, filter.tag, filter.prefix, filter.pattern, filter.from, filter.to]);

function measureRule(id: string, filter: RuleFilter): number {
  const bytes = RULE_OVERHEAD_BYTES + id.length;
  return needsMatching(filter) ? bytes * MATCHING_FACTOR : bytes;
}

interface Rule extends InvalidationRule {
  readonly id: string;
  readonly bytes: number;
  /** The share of the memory limit that `bytes` is charged to. */
  readonly account: string;
  /** The lookup table that holds the rule. */
  readonly table: PrefixIndex<Rule>;
  /**
   * The string under which `table` indexes this rule. It is the rule's tag, if the rule has one. Otherwise it
   * is the common prefix of all keys that the rule matches.
   */
  readonly prefix: string;
  readonly selects: Selector;
  /** Monotonic time in milliseconds. */
  readonly expiresAt: number;
}

/**
 * Indexes the recent invalidations of all holders, so that they also apply to older writes that are still in
 * transit. The memory limit `MAX_RULE_BYTES` is divided fairly among the callers. If a caller has used up its
 * part, its new rule is rejected. Existing rules are never dropped before they expire.
 */
export class InvalidationRules {
  /** The rules that still have to be applied to the stored values. A rule leaves its set when it expires. */
  readonly #pending = new Map<BucketName, Set<InvalidationRule>>();
  readonly #history = new RuleHistory(MAX_RULE_HISTORY_BYTES);
  readonly #clock: () => number;
  /** The rules, ordered by expiry time. */
  readonly #rules = new Map<string, Rule>();
  readonly #tables = new Map<BucketName, Record<'byTag' | 'byKey', PrefixIndex<Rule>>>();
  readonly #shares = new FairShare(MAX_RULE_BYTES);
  #revision: string | undefined;

  /** @param clock a monotonic clock, in milliseconds */
  constructor(clock = (): number => performance.now()) {
    this.#clock = clock;
  }

  /** A random id that changes whenever a rule arrives, or the rules of a bucket are forgotten. */
  get revision(): string {
    this.#revision ??= nanoid();
    return this.#revision;
  }

  get isEmpty(): boolean {
    return this.#rules.size === 0;
  }

  /** The memory usage of all rules, as counted towards the `MAX_RULE_BYTES` limit. */
  get bytes(): number {
    this.#dropExpired();
    return this.#shares.total;
  }

  /** The part of `bytes` that the largest caller uses. */
  get largestShare(): number {
    return this.#shares.largestUsage;
  }

  get historyBytes(): number {
    return this.#history.bytes;
  }

  /**
   * Adds a rule. If the caller already has an identical rule, that rule is renewed instead.
   * @throws RumeurError `RATE_LIMITED` if the caller has used up its share of `MAX_RULE_BYTES`
   */
  add(caller: string, bucket: BucketName, filter: RuleFilter, before: Stamp): InvalidationRule {
    const rule = { caller, bucket, filter, before };
    if (!this.#hasRoom(rule, caller, MAX_RULE_BYTES)) throw createRuleLimitError();
    return this.#insert(rule, caller);
  }

  /**
   * Adds another peer's rule. That peer can name any caller, so the rule uses the share of its bucket.
   * @returns false if there is no room. The caller must then enforce the rule from the store.
   */
  adopt(rule: InvalidationRule): boolean {
    this.#revision = undefined;
    const { caller, bucket, filter, before } = rule;
    const account = `remote:${toUserName(bucket)}`;
    if (this.#hasRoom(rule, account, MAX_BYTES_AFTER_ADOPTION)) {
      this.#insert(rule, account);
      return true;
    }
    const id = toRuleId(caller, bucket, filter);
    this.#history.add({ id, bucket, before, bytes: measureRule(id, filter), selects: buildSelector(filter) });
    return false;
  }

  has({ caller, bucket, filter }: InvalidationRule): boolean {
    return this.#rules.has(toRuleId(caller, bucket, filter));
  }

  /**
   * Takes the quota for a later `addReserved`, by adding a rule that applies to no further write.
   * @throws RumeurError `RATE_LIMITED`
   */
  reserve(caller: string, bucket: BucketName, filter: RuleFilter): void {
    const existing = this.#rules.get(toRuleId(caller, bucket, filter));
    const wasPending = existing !== undefined && this.getPending(bucket).has(existing);
    const beforeAllWrites = createStamp(0);
    const rule = this.add(caller, bucket, filter, beforeAllWrites);
    // `add` has replaced the existing rule, which removed it from the pending set.
    if (wasPending) this.getPending(bucket).add(rule);
  }

  /**
   * Adds a rule after `reserve`. It never fails, because the caller has already deleted keys. The usage can
   * therefore exceed the limit, by one rule for each call that has outlasted its reservation.
   */
  addReserved(caller: string, bucket: BucketName, filter: RuleFilter, before: Stamp): InvalidationRule {
    return this.#insert({ caller, bucket, filter, before }, caller);
  }

  #hasRoom({ caller, bucket, filter }: InvalidationRule, account: string, maxTotal: number): boolean {
    this.#dropExpired();
    const id = toRuleId(caller, bucket, filter);
    // A repeated rule replaces the earlier one.
    if (this.#rules.has(id)) return true;
    const bytes = measureRule(id, filter);
    return this.#shares.hasRoom(account, bytes) && this.#shares.total + bytes <= maxTotal;
  }

  #insert({ caller, bucket, filter, before }: InvalidationRule, account: string): Rule {
    this.#revision = undefined;
    const id = toRuleId(caller, bucket, filter);
    const bytes = measureRule(id, filter);
    const existing = this.#rules.get(id);
    if (existing) this.#remove(existing);
    const tables = this.#tables.getOrInsertComputed(bucket, () => ({
      byTag: new PrefixIndex<Rule>(),
      byKey: new PrefixIndex<Rule>(),
    }));
    const rule: Rule = {
      id,
      caller,
      bucket,
      filter,
      bytes,
      account: existing?.account ?? account,
      table: filter.tag === undefined ? tables.byKey : tables.byTag,
      prefix: filter.tag ?? getCommonPrefix(filter),
      selects: buildSelector(filter),
      before: existing ? maxStamp(existing.before, before) : before,
      expiresAt: this.#clock() + RULE_LIFETIME_MS,
    };
    this.#rules.set(id, rule);
    rule.table.add(rule);
    this.#shares.charge(rule.account, bytes);
    return rule;
  }

  /** Whether any rule applies to a write with the given key, tags and timestamp. */
  appliesTo(bucket: BucketName, key: string, tags: readonly string[], stamp: Stamp): boolean {
    return this.find(bucket, key, tags, stamp) !== undefined;
  }

  /** Like `appliesTo`, but includes the rules that have expired or did not fit. If in doubt, it returns true. */
  mayHaveApplied(bucket: BucketName, key: string, tags: readonly string[], stamp: Stamp): boolean {
    return this.appliesTo(bucket, key, tags, stamp) || this.#history.mayApplyTo(bucket, key, tags, stamp);
  }

  /** Like `appliesTo`, but returns one of those rules. */
  find(bucket: BucketName, key: string, tags: readonly string[], stamp: Stamp): InvalidationRule | undefined {
    const tables = this.#tables.get(bucket);
    if (!tables) return undefined;
    this.#dropExpired();
    const byKey = tables.byKey.match(key);
    const byTags = tags.map((tag) => tables.byTag.match(tag));
    for (const candidates of [byKey, ...byTags]) {
      for (const rule of candidates) {
        if (stamp < rule.before && rule.selects(key, tags)) return rule;
      }
    }
    return undefined;
  }

  /** Returns the pending rules of a bucket. The caller deletes those that it applies. */
  getPending(bucket: BucketName): Set<InvalidationRule> {
    return this.#pending.get(bucket) ?? new Set();
  }

  /** Makes a rule pending, unless it has expired. */
  markPending({ caller, bucket, filter }: InvalidationRule): void {
    this.#dropExpired();
    const current = this.#rules.get(toRuleId(caller, bucket, filter));
    if (current) this.#pending.getOrInsertComputed(bucket, () => new Set()).add(current);
  }

  /** Removes the rules of a bucket. */
  forget(bucket: BucketName): void {
    this.#revision = undefined;
    const tables = this.#tables.get(bucket);
    if (tables) {
      for (const rule of tables.byTag.all()) this.#remove(rule);
      for (const rule of tables.byKey.all()) this.#remove(rule);
    }
    this.#tables.delete(bucket);
    this.#pending.delete(bucket);
    this.#history.forget(bucket);
  }

  #dropExpired(): void {
    const now = this.#clock();
    for (const rule of this.#rules.values()) {
      if (rule.expiresAt > now) return;
      this.#remove(rule);
      this.#history.add(rule);
    }
  }

  #remove(rule: Rule): void {
    this.#rules.delete(rule.id);
    this.#pending.get(rule.bucket)?.delete(rule);
    rule.table.delete(rule);
    this.#shares.charge(rule.account, -rule.bytes);
  }
}

/**
 * Whether the filter needs more than an index lookup. An index lookup is enough for a single tag, a single
 * prefix or an exact key.
 */
function needsMatching({ tag, prefix, pattern, from, to }: RuleFilter): boolean {
  if (from !== undefined || to !== undefined) return true;
  const conditions = [tag, prefix, pattern].filter((condition) => condition !== undefined);
  if (conditions.length > 1) return true;
  if (pattern === undefined) return false;
  // A pattern whose only star comes last is a prefix.
  return pattern.slice(0, -1).includes('*');
}

const createRuleLimitError = (): RumeurError =>
  new RumeurError('RATE_LIMITED', 'too many different invalidations from this caller in the last minute', {
    hint: 'retry later, or invalidate by one tag or one prefix, which costs less than a pattern',
  });

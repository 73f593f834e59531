import { copyString } from '../../model/base/bytes.ts';
import type { Entry } from '../../model/entry.ts';
import type { ErasureRule } from '../../model/erasure/erasure-rule.ts';
import { type IndexedRule, RuleIndex } from '../../model/erasure/rule-index.ts';
import { type Stamp, stampMillis } from '../../model/timestamp.ts';
import type { Dot } from '../../model/vector/dot.ts';

/** The maximum number of rule entries in one copy of a bucket. A page is one entry, with about 900 rules. */
export const MAX_RULE_ENTRIES = 200_000;

/** An entry of the store that has one rule, or a page of rules. */
export interface RuleSource extends Dot {
  readonly key: string;
  readonly stamp: Stamp;
  /** The length of its value. */
  readonly bytes: number;
  /** Whether the index has each of its rules, or a later rule with the same filter. */
  isIndexed: boolean;
  /** When the entry left the store, in monotonic time. */
  removedAt: number | undefined;
}

type Rule = IndexedRule<RuleSource>;

/** The rules that the caller is applying to the stored values. */
interface RuleBatch {
  readonly rules: readonly ErasureRule[];
  readonly sources: readonly RuleSource[];
}

/**
 * The erasure rules of one copy of a bucket. The store has all of them, and the index has the newest. A rule is
 * *pending* until it has been applied to the values that were stored before it. See "Erasure" in
 * docs/internals/replication.md.
 */
export class BucketRules {
  readonly index = new RuleIndex<RuleSource>();
  /** The stored entries by key, in the order of their arrival. */
  readonly sources = new Map<string, RuleSource>();
  /** The total length of their values. */
  storedBytes = 0;
  /** The latest time of any rule, in milliseconds since 1970. It is 0 without rules. */
  latest = 0;
  /** The index lacks no rule with a later time than this. */
  unindexedUpTo = 0;
  /** Rises with each stored entry. */
  revision = 0;
  batch: RuleBatch | undefined;
  /** The entries that this peer has written, and will replace by its next page. */
  openPage: { readonly first: RuleSource; sources: RuleSource[]; bytes: number } | undefined;
  readonly #pendingRules = new Set<Rule>();
  /** The pending entries that must be read from the store. */
  readonly #pendingSources = new Set<RuleSource>();
  /** The time of the oldest write that has arrived without a check against the rules that the index lacks. */
  #uncheckedFrom = Infinity;

  get size(): number {
    return this.sources.size;
  }

  get isFull(): boolean {
    return this.sources.size >= MAX_RULE_ENTRIES;
  }

  get isEmpty(): boolean {
    return this.sources.size === 0 && this.index.bytes === 0;
  }

  get hasPending(): boolean {
    return this.#pendingRules.size > 0 || this.#pendingSources.size > 0 || this.#uncheckedFrom < Infinity;
  }

  /**
   * Records a stored entry.
   * @param rules its rules. Without them, the entry stays out of the index.
   * @param isApplied whether the stored values have nothing that these rules erase
   */
  add(entry: Entry, bytes: number, rules: readonly ErasureRule[] | undefined, isApplied = false): RuleSource {
    const { writerId, seq, stamp } = entry;
    const key = copyString(entry.key);
    const source: RuleSource = { key, writerId, seq, stamp, bytes, isIndexed: true, removedAt: undefined };
    this.sources.set(key, source);
    this.storedBytes += bytes;
    this.revision++;
    if (!rules) {
      this.#markUnindexed(source, stampMillis(stamp));
      this.#pendingSources.add(source);
    }
    for (const rule of rules ?? []) this.#addRule(rule, source, isApplied);
    return source;
  }

  #addRule(rule: ErasureRule, source: RuleSource, isApplied: boolean): void {
    const known = this.index.get(rule.filter);
    if (known && known.before > rule.before) return;
    // A page repeats the rules of the entries that it replaces.
    if (known?.before === rule.before) {
      known.source = source;
      return;
    }
    if (known) this.index.delete(known);
    const wasPending = known !== undefined && this.#pendingRules.delete(known);
    const added = this.index.add(rule, source);
    if (wasPending || !isApplied) this.#pendingRules.add(added);
    this.latest = Math.max(this.latest, rule.before);
  }

  /** Records that an entry has left the store. Its rules stay in the index until `evictWhile` removes them. */
  remove(key: string, now: number): void {
    const source = this.sources.get(key);
    if (!source) return;
    source.removedAt = now;
    this.sources.delete(key);
    this.storedBytes -= source.bytes;
    this.#pendingSources.delete(source);
  }

  /** Removes the oldest rules from the index. */
  evictWhile(shouldEvict: (source: RuleSource) => boolean): void {
    for (const rule of this.index.values()) {
      const { source, before } = rule;
      if (!shouldEvict(source)) return;
      this.index.delete(rule);
      this.#markUnindexed(source, before);
      const wasPending = this.#pendingRules.delete(rule);
      if (wasPending && source.removedAt === undefined) this.#pendingSources.add(source);
    }
  }

  /** Removes the rules with a later time than `limit` from the memory. The caller removes their entries. */
  dropLaterThan(limit: number): void {
    for (const rule of this.index.values()) {
      if (rule.before <= limit) continue;
      this.index.delete(rule);
      this.#pendingRules.delete(rule);
    }
    this.batch &&= { ...this.batch, rules: this.batch.rules.filter(({ before }) => before <= limit) };
    this.latest = Math.min(this.latest, limit);
    this.unindexedUpTo = Math.min(this.unindexedUpTo, limit);
  }

  #markUnindexed(source: RuleSource, before: number): void {
    source.isIndexed = false;
    this.unindexedUpTo = Math.max(this.unindexedUpTo, before);
    this.latest = Math.max(this.latest, before);
  }

  /** Whether a rule with a later time than `after` selects the value. If in doubt, it returns true. */
  mayErase(key: string, tags: readonly string[], after: number): boolean {
    if (after >= this.latest) return false;
    if (after < this.unindexedUpTo) return true;
    if (this.index.findByKey(key, after)) return true;
    return tags.some((tag) => this.index.findByTag(key, tag, after));
  }

  /** Makes a rule pending again, because a write that it erases has been stored. */
  markPending(rule: Rule): void {
    this.#pendingRules.add(rule);
  }

  /** Makes the later rules that the index lacks pending. @param time milliseconds since 1970 */
  markUnchecked(time: number): void {
    this.#uncheckedFrom = Math.min(this.#uncheckedFrom, time);
  }

  #listPendingSources(): Set<RuleSource> {
    if (this.#uncheckedFrom === Infinity) return this.#pendingSources;
    for (const source of this.sources.values()) {
      const mayApply = !source.isIndexed && stampMillis(source.stamp) > this.#uncheckedFrom;
      if (mayApply) this.#pendingSources.add(source);
    }
    this.#uncheckedFrom = Infinity;
    return this.#pendingSources;
  }

  /** Returns a test for the entries that may leave the store, because none of their rules is pending. */
  selectApplied(): (source: RuleSource) => boolean {
    const unread = this.#listPendingSources();
    const others = new Set(this.batch?.sources);
    for (const { source } of this.#pendingRules) others.add(source);
    return (source) => !unread.has(source) && !others.has(source);
  }

  /** Lists the rules that are pending or in the batch, and that a lookup in the index finds. */
  listIndexedPending(): ErasureRule[] {
    const { rules = [], sources = [] } = this.batch ?? {};
    const isBatchIndexed = sources.every(({ isIndexed }) => isIndexed);
    return [...this.#pendingRules, ...(isBatchIndexed ? rules : [])];
  }

  /**
   * Rules are compared by identity, so those of an earlier copy or replica have no effect.
   * @param rules the rules of the batch, or a result of `listIndexedPending`
   */
  markApplied(rules: readonly ErasureRule[]): void {
    // A rule of the batch may be pending again.
    if (rules === this.batch?.rules) {
      this.batch = undefined;
      return;
    }
    const applied = new Set(rules);
    for (const rule of this.#pendingRules) {
      if (applied.has(rule)) this.#pendingRules.delete(rule);
    }
    if (this.batch?.rules.every((rule) => applied.has(rule))) this.batch = undefined;
  }

  /** Moves about `size` pending rules to `batch`, the indexed ones first. */
  startBatch(size: number, read: (source: RuleSource) => readonly ErasureRule[]): RuleBatch {
    const rules: ErasureRule[] = [];
    const sources: RuleSource[] = [];
    for (const rule of this.#pendingRules) {
      if (rules.length >= size) break;
      this.#pendingRules.delete(rule);
      rules.push(rule);
      sources.push(rule.source);
    }
    for (const source of this.#listPendingSources()) {
      if (rules.length >= size) break;
      this.#pendingSources.delete(source);
      rules.push(...read(source));
      sources.push(source);
    }
    this.batch = { rules, sources };
    return this.batch;
  }
}

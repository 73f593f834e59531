import { PrefixIndex } from '../base/prefix-index.ts';
import { getCommonPrefix } from '../base/wildcard-pattern.ts';
import {
  buildSelector,
  type ErasureRule,
  type RuleFilter,
  type Selector,
  toFilterId,
} from './erasure-rule.ts';

/** Estimated heap bytes of an indexed rule, apart from its text. */
const RULE_OVERHEAD_BYTES = 500;
/** A rule that no lookup can decide counts this many times, because it is tested against many writes. */
const MATCHING_FACTOR = 45;

export interface IndexedRule<Source> extends ErasureRule {
  /** Where the rule is stored. */
  source: Source;
  readonly id: string;
  /** The tag of the rule, or else the common prefix of all keys that it matches. */
  readonly prefix: string;
  /** It is built on first use, because most rules never meet an earlier write. */
  selects: Selector | undefined;
}

/** Finds the rules that match a write. It has the latest rule of each filter. */
export class RuleIndex<Source> {
  /** Estimated heap usage. */
  bytes = 0;
  /** In the order in which they were added. */
  readonly #rules = new Map<string, IndexedRule<Source>>();
  readonly #byTag = new PrefixIndex<IndexedRule<Source>>();
  readonly #byKey = new PrefixIndex<IndexedRule<Source>>();

  /** Yields the rules in the order in which they were added. The caller may delete each. */
  values(): Iterable<IndexedRule<Source>> {
    return this.#rules.values();
  }

  get(filter: RuleFilter): IndexedRule<Source> | undefined {
    return this.#rules.get(toFilterId(filter));
  }

  /** The index must have no rule with the same filter. */
  add({ filter, before }: ErasureRule, source: Source): IndexedRule<Source> {
    const prefix = filter.tag ?? getCommonPrefix(filter);
    const rule = { filter, before, source, id: toFilterId(filter), prefix, selects: undefined };
    this.#rules.set(rule.id, rule);
    this.#getTable(filter).add(rule);
    this.bytes += measureRule(rule);
    return rule;
  }

  delete(rule: IndexedRule<Source>): void {
    this.#rules.delete(rule.id);
    this.#getTable(rule.filter).delete(rule);
    this.bytes -= measureRule(rule);
  }

  /** Returns the latest rule without a tag that matches the key and has a later time than `after`. */
  findByKey(key: string, after: number): IndexedRule<Source> | undefined {
    if (this.#byKey.isEmpty) return undefined;
    return findLatest(this.#byKey.match(key), key, [], after);
  }

  /** Like `findByKey`, for the rules of a tag. */
  findByTag(key: string, tag: string, after: number): IndexedRule<Source> | undefined {
    return findLatest(this.#byTag.match(tag), key, [tag], after);
  }

  #getTable({ tag }: RuleFilter): PrefixIndex<IndexedRule<Source>> {
    return tag === undefined ? this.#byKey : this.#byTag;
  }
}

function findLatest<Source>(
  candidates: Iterable<IndexedRule<Source>>,
  key: string,
  tags: readonly string[],
  after: number,
): IndexedRule<Source> | undefined {
  let latest: IndexedRule<Source> | undefined;
  for (const rule of candidates) {
    if (rule.before <= (latest?.before ?? after)) continue;
    rule.selects ??= buildSelector(rule.filter);
    if (rule.selects(key, tags)) latest = rule;
  }
  return latest;
}

function measureRule({ id, filter }: Pick<IndexedRule<unknown>, 'id' | 'filter'>): number {
  const bytes = RULE_OVERHEAD_BYTES + 2 * id.length;
  return needsMatching(filter) ? bytes * MATCHING_FACTOR : bytes;
}

/** A lookup is enough for a tag, a prefix or an exact key. */
function needsMatching({ tag, pattern, from, to }: RuleFilter): boolean {
  if (tag !== undefined) return pattern !== undefined;
  if (from !== undefined || to !== undefined) return true;
  // A pattern whose only star comes last is a prefix.
  return pattern?.slice(0, -1).includes('*') ?? false;
}

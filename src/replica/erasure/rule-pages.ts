/*
 * Each entry of the store costs heap, but its value is on disk. While rules wait for a member, their author therefore
 * replaces its entries by pages.
 */
import { type ErasureRule, toFilterId } from '../../model/erasure/erasure-rule.ts';
import { parseRuleEntry, readRuleId, RULE_ID_LENGTH, toRuleOp } from '../../model/erasure/rule-entry.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { BucketRules, RuleSource } from '../state/bucket-rules.ts';

/** A page replaces this many entries. */
const ENTRIES_PER_PAGE = 256;
/** No later page takes over one of this length. A single rule is shorter. */
const FULL_PAGE_BYTES = 32 * 2 ** 10;
/** A page takes over no further entry at this length. */
const MAX_RULE_PAGE_BYTES = 128 * 2 ** 10;

/** Adds an entry that this peer has written to its next page. */
export function addToOpenPage(rules: BucketRules, source: RuleSource): void {
  if (source.bytes >= FULL_PAGE_BYTES) {
    rules.openPage = undefined;
    return;
  }
  rules.openPage ??= { first: source, sources: [], bytes: 0 };
  rules.openPage.sources.push(source);
  rules.openPage.bytes += source.bytes;
}

export function isPageDue({ openPage }: BucketRules): boolean {
  if (!openPage) return false;
  return openPage.sources.length >= ENTRIES_PER_PAGE || openPage.bytes >= 2 * FULL_PAGE_BYTES;
}

export function readRules(turn: Turn, bucket: BucketState, { key }: RuleSource): readonly ErasureRule[] {
  const [entry] = turn.get(bucket, key);
  return entry ? parseRuleEntry(entry).rules : [];
}

/** Writes the open page. If this peer cannot write, the entries stay as they are. */
export function writePage(core: ReplicaCore, turn: Turn, bucket: BucketState): void {
  const { openPage } = bucket.rules;
  if (!openPage) return;
  const { sources } = openPage;
  openPage.sources = [];
  openPage.bytes = 0;
  for (let start = 0; start < sources.length;) {
    const part = takePart(sources, start);
    start += part.length;
    const rules = keepLatest(part.flatMap((source) => readRules(turn, bucket, source)));
    const replaces = part.map(({ key }) => readRuleId(key));
    const op = toRuleOp(core.random.id().slice(0, RULE_ID_LENGTH), { rules, replaces });
    turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops: [op] } });
  }
}

/** One turn can add any number of entries, but a page must fit in a message. */
function takePart(sources: readonly RuleSource[], start: number): RuleSource[] {
  let end = start;
  for (let bytes = 0; end < sources.length && bytes < MAX_RULE_PAGE_BYTES; end++) {
    bytes += (sources[end] as RuleSource).bytes;
  }
  return sources.slice(start, end);
}

function keepLatest(rules: readonly ErasureRule[]): ErasureRule[] {
  const latest = new Map<string, ErasureRule>();
  for (const rule of rules) {
    const id = toFilterId(rule.filter);
    if (rule.before > (latest.get(id)?.before ?? -1)) latest.set(id, rule);
  }
  return [...latest.values()];
}

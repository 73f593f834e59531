import { findLargest } from '../../model/base/table-registry.ts';
import { type Cell, isPermanent } from '../../model/cell.ts';
import { compareWrites, type Entry } from '../../model/entry.ts';
import { parseRuleEntry, toRuleKey } from '../../model/erasure/rule-entry.ts';
import { isRuleKey, RULE_PREFIX } from '../../model/idempotency-record-keys.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { FrameEntry } from '../../protocol/frame/frame.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { Component, EventListeners, InputHandlers } from '../core/component.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { type BucketRules, MAX_RULE_ENTRIES } from '../state/bucket-rules.ts';
import { collectRules, removeRuleEntry } from '../state/collect-rules.ts';
import { mayApplyRules } from '../sync/may-apply-rules.ts';
import { dropFutureRules } from './drop-future-rules.ts';
import { addToOpenPage, isPageDue, readRules, writePage } from './rule-pages.ts';

/** The memory limit for the rule indexes of all buckets. It is enough for about 60,000 tags or prefixes. */
export const MAX_RULE_INDEX_BYTES = 32 * 2 ** 20;
/** A table that exceeds its limit shrinks to this share of it, so that it does not shrink with each rule. */
const SHRINK_TO = 0.9;
/** A rule takes about this many times as much memory in the index as in a page. */
const INDEX_BYTES_PER_STORED_BYTE = 16;
/** Estimated heap bytes of a rule entry, in the store and in `BucketRules`. */
const ENTRY_OVERHEAD_BYTES = 500;
/** How long a collected rule stays in the index, for running loads and for the writes of peers that are no members. */
const COLLECTED_RULE_MS = 600_000;
const EXPIRY_CHECK_MS = 60_000;
/**
 * How long a rule is pending before it is applied. The tombstones of its author normally arrive meanwhile, so this
 * peer writes none. It is also the delay of a retry.
 */
const APPLY_DELAY_MS = 1_000;
const RULES_PER_BATCH = 1_000;

/**
 * Keeps `BucketState.rules` in step with the store and within its memory limit. It delivers the pending rules in
 * batches. The caller applies a batch to the stored values, and then passes `rulesApplied`. Until then, the same
 * batch is delivered again every second. See "Erasure" in docs/internals/replication.md.
 */
export class RuleKeeper implements Component {
  readonly name = 'erasure';
  readonly #core: ReplicaCore;
  readonly #maxBytes: number;
  /** The buckets that have rules, each with the time of its next delivery. */
  readonly #buckets = new Map<BucketState, number>();
  /** The buckets that have got an entry in this turn. */
  readonly #grown = new Set<BucketState>();
  #expiryCheckAt = 0;
  #hasReportedDrop = false;
  readonly on: EventListeners = {
    bucketOpened: (turn, { bucket }) => this.#load(turn, [bucket]),
    bucketClosed: (_turn, { bucket }) => {
      this.#buckets.delete(bucket);
      this.#grown.delete(bucket);
    },
    recorded: (turn, { bucket, key, cell }) => {
      if (isRuleKey(key) && bucket.policy.erase) this.#onRecorded(turn, bucket, key, cell);
    },
    rulesPending: (turn, { bucket }) => this.#schedule(turn, bucket),
    linked: (turn) => dropFutureRules(this.#core, turn, this.#buckets.keys()),
    clockJumped: (turn) => dropFutureRules(this.#core, turn, this.#buckets.keys()),
  };
  readonly inputs: InputHandlers = {
    rulesApplied: (turn, { bucket: name, rules }) => {
      const bucket = this.#core.buckets.get(name);
      if (!bucket) return;
      bucket.rules.markApplied(rules);
      const hasBacklog = rules.length >= RULES_PER_BATCH;
      this.#buckets.set(bucket, hasBacklog ? turn.now : Infinity);
      this.#schedule(turn, bucket);
    },
  };

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.#maxBytes = core.options.ruleIndexBytes ?? MAX_RULE_INDEX_BYTES;
    core.tables.register('invalidation_rules_bytes', this.#maxBytes, () => this.#sum(measureIndex));
    core.tables.register('invalidation_entries', MAX_RULE_ENTRIES, () =>
      findLargest(this.#buckets.keys(), ({ rules }) => rules.size),
    );
  }

  begin(turn: Turn): void {
    this.#load(turn, [...this.#core.buckets.values()]);
  }

  /** Reads only the newest entries, which fit in the index. */
  #load(turn: Turn, buckets: readonly BucketState[]): void {
    const stored = buckets.map((bucket) => ({ bucket, entries: this.#listEntries(bucket) }));
    const withRules = stored.filter(({ entries }) => entries.length > 0);
    const maxReadBytes = this.#maxBytes / INDEX_BYTES_PER_STORED_BYTE / withRules.length;
    for (const { bucket, entries } of withRules) {
      let remainingBytes = entries.reduce((sum, entry) => sum + measureValue(entry), 0);
      for (const entry of entries) {
        const bytes = measureValue(entry);
        const rules = remainingBytes <= maxReadBytes ? parseRuleEntry(entry).rules : undefined;
        bucket.rules.add(entry, bytes, rules);
        remainingBytes -= bytes;
      }
      this.#grown.add(bucket);
      this.#schedule(turn, bucket);
    }
  }

  /** Returns the stored rule entries, oldest first. */
  #listEntries({ name, policy }: BucketState): Entry[] {
    if (!policy.erase) return [];
    const cells = [...this.#core.view.cells(name, { prefix: RULE_PREFIX })];
    return cells.flatMap((cell) => findRuleEntry(cell) ?? []).sort(compareWrites);
  }

  #onRecorded(turn: Turn, bucket: BucketState, key: string, cell: Cell): void {
    const { rules } = bucket;
    rules.remove(key, turn.now);
    const entry = findRuleEntry(cell);
    if (!entry) return;
    const content = parseRuleEntry(entry);
    const isOwn = turn.source === undefined && entry.writerId === this.#core.writerId;
    // The tombstone collector is idle while there is nothing to collect.
    if (rules.size === 0) turn.concernsAll = true;
    const source = rules.add(entry, measureValue(entry), content.rules, isOwn && content.isApplied);
    for (const id of content.replaces ?? []) removeRuleEntry(turn, bucket, toRuleKey(id));
    if (isOwn) addToOpenPage(rules, source);
    this.#grown.add(bucket);
    this.#schedule(turn, bucket);
  }

  #schedule({ now }: Turn, bucket: BucketState): void {
    const scheduledAt = this.#buckets.get(bucket) ?? Infinity;
    const neededAt = bucket.rules.hasPending ? now + APPLY_DELAY_MS : Infinity;
    this.#buckets.set(bucket, Math.min(scheduledAt, neededAt));
  }

  /** Pages are written in a wake-up, because the other components must see each write before their `end`. */
  wake(turn: Turn): void {
    for (const [bucket, dueAt] of this.#buckets) {
      if (isPageDue(bucket.rules)) writePage(this.#core, turn, bucket);
      if (turn.now >= dueAt) this.#deliver(turn, bucket);
    }
    if (this.#hasExcessEntries()) this.#dropOldest(turn);
    if (turn.now >= this.#expiryCheckAt) this.#expire(turn);
  }

  #deliver(turn: Turn, bucket: BucketState): void {
    const { rules } = bucket;
    const hasWork = rules.batch !== undefined || rules.hasPending;
    this.#buckets.set(bucket, hasWork ? turn.now + APPLY_DELAY_MS : Infinity);
    if (!hasWork || !mayApplyRules(this.#core, bucket)) return;
    const batch =
      rules.batch ?? rules.startBatch(RULES_PER_BATCH, (source) => readRules(turn, bucket, source));
    turn.deliver({ bucket: bucket.name, rules: batch.rules });
  }

  /** The store of a peer that is no member may be in memory, and collects its rules only after `evictAfterMs`. */
  #hasExcessEntries(): boolean {
    return !this.#core.options.durable && this.#sum(measureEntries) > this.#maxBytes;
  }

  #dropOldest(turn: Turn): void {
    const bucket = this.#findLargest(measureEntries);
    const { rules } = bucket;
    const targetBytes = SHRINK_TO * measureEntries(rules);
    collectRules(turn, bucket, () => measureEntries(rules) > targetBytes);
    if (this.#hasReportedDrop) return;
    this.#hasReportedDrop = true;
    const message = `the invalidations of bucket '${toUserName(bucket.name)}' exceed their memory, so this peer, which is no member, drops the oldest`;
    turn.log('warn', 'invalidations-overflow', message);
  }

  #expire({ now }: Turn): void {
    this.#expiryCheckAt = now + EXPIRY_CHECK_MS;
    for (const bucket of this.#buckets.keys()) {
      const { rules } = bucket;
      rules.evictWhile(({ removedAt = Infinity }) => removedAt + COLLECTED_RULE_MS <= now);
      if (rules.isEmpty && !rules.batch) this.#buckets.delete(bucket);
    }
  }

  /** Shrinks the largest index first, so that a busy cache leaves the rules of other buckets in memory. */
  end(turn: Turn): void {
    if (this.#grown.size === 0) return;
    this.#grown.clear();
    while (this.#sum(measureIndex) > this.#maxBytes) {
      const bucket = this.#findLargest(measureIndex);
      const { index } = bucket.rules;
      const targetBytes = SHRINK_TO * index.bytes;
      bucket.rules.evictWhile(() => index.bytes > targetBytes);
      this.#schedule(turn, bucket);
    }
  }

  nextWakeAt(now: number): number {
    let next = this.#buckets.size > 0 ? this.#expiryCheckAt : Infinity;
    for (const [{ rules }, dueAt] of this.#buckets) next = Math.min(next, isPageDue(rules) ? now : dueAt);
    return next;
  }

  #sum(measure: (rules: BucketRules) => number): number {
    return this.#buckets.keys().reduce((sum, { rules }) => sum + measure(rules), 0);
  }

  #findLargest(measure: (rules: BucketRules) => number): BucketState {
    return this.#buckets.keys().reduce((a, b) => (measure(b.rules) > measure(a.rules) ? b : a));
  }
}

const measureIndex = ({ index }: BucketRules): number => index.bytes;

const measureEntries = ({ storedBytes, size }: BucketRules): number =>
  storedBytes + ENTRY_OVERHEAD_BYTES * size;

/** Reading the value of a stored entry would cost a disk read. */
const measureValue = (entry: Entry): number =>
  entry instanceof FrameEntry ? entry.valueBytes : (entry.value?.length ?? 0);

/** An entry without an expiry is damaged. It counts in the state hash, so no peer may remove it by itself. */
const findRuleEntry = ([entry]: Cell): Entry | undefined =>
  entry && !isPermanent(entry) ? entry : undefined;

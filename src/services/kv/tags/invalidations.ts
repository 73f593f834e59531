import { setImmediate as nextTurn } from 'node:timers/promises';
import { getVersionToInvalidate, isDeletable } from '../../../model/ephemeral-keys.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import type { TableRegistry } from '../../../model/base/table-registry.ts';
import type { Entry } from '../../../model/entry.ts';
import { type WallClock, getExpiry, hasValue } from '../../../model/ttl.ts';
import { createStamp, maxStamp, type Stamp, stampMillis } from '../../../model/timestamp.ts';
import type { ChangeList, CellUpdate, LogEvent } from '../../../replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';
import { type InvalidateFilter, getCommonPrefix } from '../../../contract/wildcard-pattern.ts';
import type { WriteOp } from '../../../model/write-op.ts';
import type { Reads, WriteResult } from '../../../contract/types/rows.ts';
import { writeInParts } from '../writes/write-in-parts.ts';
import {
  buildSelector,
  type InvalidationRule,
  InvalidationRules,
  MAX_RULE_BYTES,
  MAX_RULE_HISTORY_BYTES,
  RULE_LIFETIME_MS,
  type RuleFilter,
} from './invalidation-rules.ts';
import { getTags } from './tag-index.ts';
import { hashText, RULE_PREFIX } from '../../../model/idempotency-record-keys.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import { getVersion } from '../../../model/renewals-and-invalidations.ts';
import type { Engine, ReadableState } from '../../../runtime/engine.ts';
import { parseRule, toRuleOp } from './stored-rules.ts';

/** The maximum number of keys invalidated in one commit. */
const KEYS_PER_COMMIT = 1_000;

/**
 * How long a holder waits before it applies another peer's rule to its stored values. That peer's tombstones
 * normally arrive meanwhile, so the holder writes none. It is also the delay of a retry.
 */
const APPLY_DELAY_MS = 1_000;

/** The store in which `Invalidations` finds and deletes values. */
export interface InvalidationStore {
  readonly now: WallClock;
  readonly tables: TableRegistry;
  readonly onLog: (event: LogEvent) => void;
  readonly engine: Pick<Engine, 'state' | 'buckets' | 'closedError' | 'peekStamp'>;
  /** @throws if the bucket cannot be read */
  view(bucket: BucketName): StoreView;
  /** Resolves when all earlier writes are readable. Returns `undefined` if no write is pending. */
  whenApplied(): Promise<void> | undefined;
  readonly scan: Reads['scan'];
  write(bucket: string, ops: readonly WriteOp[]): Promise<WriteResult[]>;
}

export interface InvalidationRequest {
  readonly bucket: BucketName;
  readonly filter: InvalidateFilter;
  /**
   * The client's `callerId`, used to enforce its quota of invalidation rules. Empty for a caller without
   * limits.
   */
  readonly caller: string;
  /**
   * Whether this is a leader bucket. Such a bucket needs no invalidation rule, because the leader orders all
   * writes and no older write can arrive later.
   */
  readonly hasLeader: boolean;
}

/** Summarizes the rules of a bucket that did not fit in the index, and are only in the store. */
interface RuleOverflow {
  /** The latest `before` timestamp of these rules. */
  readonly before: Stamp;
  /** When the last of them expires. Monotonic time in milliseconds. */
  readonly expiresAt: number;
  /** Whether they have to be applied to the stored values again. */
  isPending: boolean;
}

/**
 * Invalidates values by tag, prefix or pattern. It deletes the matching values on this peer, and stores a
 * rule in the bucket. For one minute, every holder with that rule deletes the older matching writes that it
 * has or receives. Each tombstone refers to the exact version that it invalidates, so it never deletes a
 * concurrent or later write. Call `recordChanges` after every commit, and `adoptRule` for each received rule.
 */
export class Invalidations {
  readonly #store: InvalidationStore;
  readonly #rules = new InvalidationRules();
  /** The store whose rules have been loaded. */
  #loaded: ReadableState | undefined;
  /** Since when this peer has received the rules of each copy, in milliseconds since 1970. */
  readonly #observedSince = new Map<BucketName, number>();
  readonly #overflows = new Map<BucketName, RuleOverflow>();
  /** A bucket stays here until its pending rules have been applied. */
  readonly #scheduled = new Set<BucketName>();
  /** Resolves when the last queued rule has been applied. */
  #queue: Promise<unknown> = Promise.resolve();
  /** Resolves in the last turn of the event loop that an invalidation has reserved. */
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(store: InvalidationStore) {
    this.#store = store;
    store.tables.register(
      'invalidation_rules_bytes',
      MAX_RULE_BYTES,
      () => this.#rules.bytes,
      () => this.#rules.largestShare,
    );
    store.tables.register(
      'invalidation_history_bytes',
      MAX_RULE_HISTORY_BYTES,
      () => this.#rules.historyBytes,
    );
    this.#loadRules();
  }

  /**
   * @returns how many unexpired values were invalidated at this peer
   * @throws RumeurError `RATE_LIMITED` after too many invalidations
   */
  async invalidate({ bucket, filter, caller, hasLeader }: InvalidationRequest): Promise<number> {
    if (hasLeader) return this.#deleteMatches({ bucket, filter, hasLeader });
    const [, count] = await Promise.all([
      this.addRule(caller, bucket, filter),
      this.#deleteMatches({ bucket, filter, hasLeader }),
    ]);
    return count;
  }

  /**
   * Adds a rule for the writes before now. The promise resolves when the rule is stored.
   * @throws RumeurError `RATE_LIMITED`, synchronously
   */
  addRule(caller: string, bucket: BucketName, filter: InvalidateFilter): Promise<unknown> {
    const before = createStamp(this.readClock());
    const rule = this.#rules.add(hashText(caller), bucket, filter, before);
    return this.#store.write(bucket, [toRuleOp(rule)]);
  }

  /**
   * Returns a function that adds a rule for the writes before now, once the caller has deleted those that
   * this peer has. It also deletes the ones that have arrived meanwhile.
   * @throws RumeurError `RATE_LIMITED`
   */
  prepareRule(caller: string, bucket: BucketName, filter: RuleFilter): () => Promise<unknown> {
    this.#rules.reserve(hashText(caller), bucket, filter);
    const before = createStamp(this.readClock());
    return () => {
      const rule = this.#rules.addReserved(hashText(caller), bucket, filter, before);
      this.#applyLater(rule);
      return this.#store.write(bucket, [toRuleOp(rule)]);
    };
  }

  /** Returns the time of a new rule, in whole milliseconds. No later local write has an earlier timestamp. */
  readClock(): number {
    const wallMs = Math.floor(this.#store.now());
    const nextWriteMs = stampMillis(this.#store.engine.peekStamp());
    return Math.min(wallMs, nextWriteMs);
  }

  /**
   * Whether a value with this key and these tags was invalidated at `time` or later. It also returns true if
   * this peer cannot know.
   * @param time a result of `readClock` at any peer
   */
  mayBeInvalidatedSince(bucket: BucketName, key: string, tags: readonly string[], time: number): boolean {
    this.#loadRules();
    const observedSince = this.#observedSince.get(bucket);
    const hasObserved = observedSince !== undefined && time >= observedSince;
    // A rule may have expired before this peer started, or before it got its copy.
    const mayHaveMissedRule = !hasObserved && this.readClock() - time >= RULE_LIFETIME_MS;
    if (mayHaveMissedRule) return true;
    // A rule applies only to earlier timestamps, and one from the same millisecond must count.
    return this.#rules.mayHaveApplied(bucket, key, tags, createStamp(time - 1));
  }

  /** Two calls return the same id only at one peer, and only if it has learned of no invalidation in between. */
  readRevision(): string {
    this.#loadRules();
    return this.#rules.revision;
  }

  /** Call this when a copy starts to serve. */
  observe(bucket: BucketName): void {
    this.#observedSince.set(bucket, Math.floor(this.#store.now()));
  }

  /** Starts to enforce a rule that another peer, or an earlier run of this peer, has stored. */
  adoptRule(bucket: BucketName, entry: Entry): void {
    const rule = parseRule(bucket, entry);
    if (!rule) return;
    const isIndexed = this.#rules.adopt(rule);
    if (isIndexed) this.#applyLater(rule);
    else this.#addOverflow(rule);
  }

  #addOverflow({ bucket, before }: InvalidationRule): void {
    const earlier = this.#findOverflow(bucket);
    this.#overflows.set(bucket, {
      before: earlier ? maxStamp(earlier.before, before) : before,
      expiresAt: performance.now() + RULE_LIFETIME_MS,
      isPending: true,
    });
    this.#schedule(bucket);
    if (earlier) return;
    const message = `the invalidations of bucket '${toUserName(bucket)}' exceed their memory, so this peer applies them more slowly`;
    this.#store.onLog({ level: 'warn', event: 'invalidations-overflow', message });
  }

  #findOverflow(bucket: BucketName): RuleOverflow | undefined {
    const overflow = this.#overflows.get(bucket);
    if (!overflow) return undefined;
    if (performance.now() < overflow.expiresAt) return overflow;
    this.#overflows.delete(bucket);
    return undefined;
  }

  #loadRules(): void {
    const { engine } = this.#store;
    const { state } = engine;
    if (state === this.#loaded || state.error) return;
    this.#loaded = state;
    for (const { name } of engine.buckets()) {
      this.observe(name);
      for (const [entry] of state.view.cells(name, { prefix: RULE_PREFIX })) {
        if (entry) this.adoptRule(name, entry);
      }
    }
  }

  #applyLater(rule: InvalidationRule): void {
    this.#rules.markPending(rule);
    this.#schedule(rule.bucket);
  }

  #schedule(bucket: BucketName): void {
    if (this.#scheduled.has(bucket) || this.#store.engine.closedError) return;
    const hasWork = this.#rules.getPending(bucket).size > 0 || this.#findOverflow(bucket)?.isPending;
    if (!hasWork) return;
    this.#scheduled.add(bucket);
    setTimeout(() => void this.#applyPending(bucket), APPLY_DELAY_MS).unref();
  }

  async #applyPending(bucket: BucketName): Promise<void> {
    // Both fail while the copy does not serve, or the peer cannot write. The status reports either cause.
    await Promise.all([
      this.#applyIndexed(bucket),
      this.#applyOverflow(bucket).catch(() => this.#applyOverflowLater(bucket)),
    ]);
    this.#scheduled.delete(bucket);
    this.#schedule(bucket);
  }

  async #applyIndexed(bucket: BucketName): Promise<void> {
    const pending = this.#rules.getPending(bucket);
    for (const rule of [...pending]) {
      pending.delete(rule);
      await this.#enqueueRule(rule).catch(() => this.#rules.markPending(rule));
    }
  }

  #applyOverflowLater(bucket: BucketName): void {
    const overflow = this.#findOverflow(bucket);
    if (overflow) overflow.isPending = true;
    this.#schedule(bucket);
  }

  /** Applies the stored rules that the index lacks. It reads one at a time, so it needs no memory for them. */
  async #applyOverflow(bucket: BucketName): Promise<void> {
    const overflow = this.#findOverflow(bucket);
    if (!overflow?.isPending) return;
    overflow.isPending = false;
    let entry = this.#readNextRule(bucket, RULE_PREFIX);
    while (entry) {
      const rule = parseRule(bucket, entry);
      if (rule && !this.#rules.has(rule)) await this.#enqueueRule(rule);
      else await nextTurn();
      entry = this.#readNextRule(bucket, entry.key);
    }
  }

  #readNextRule(bucket: BucketName, after: string): Entry | undefined {
    const [cell] = this.#store.view(bucket).cells(bucket, { prefix: RULE_PREFIX, after });
    return cell?.[0];
  }

  /** One rule runs at a time. The buckets take turns, so a flood of rules in one does not block the others. */
  #enqueueRule(rule: InvalidationRule): Promise<unknown> {
    const applied = this.#queue.then(() => this.#deleteMatches({ ...rule, hasLeader: false }, rule.before));
    this.#queue = Promise.allSettled([applied]).then(() => nextTurn());
    return applied;
  }

  /** @param before if it is given, only values with an earlier timestamp are deleted */
  async #deleteMatches(
    { bucket, filter, hasLeader }: Omit<InvalidationRequest, 'caller'>,
    before?: Stamp,
  ): Promise<number> {
    const isOlder = (entry: Entry): boolean => before === undefined || getVersion(entry).stamp < before;
    const { tag } = filter;
    const toOp = (entry: Entry): WriteOp => {
      const { key } = entry;
      if (!hasLeader) return { key, invalidates: getVersionToInvalidate(entry) };
      if (tag === undefined) return { key, value: null };
      // Another write may reach the leader first, so the delete requires that the key still has the tag.
      return { key, value: null, ifTag: tag };
    };
    let count = 0;
    for await (const keys of this.#findCandidates(bucket, filter)) {
      await this.#waitForPendingWrites();
      const ops = this.#select(bucket, keys, filter).filter(isOlder).map(toOp);
      if (ops.length === 0) continue;
      const results = await writeInParts(ops, (part) => this.#store.write(bucket, part));
      count += results.filter(({ found, version }) => found && version !== undefined).length;
    }
    return count;
  }

  /** Returns how many unexpired values `invalidate` would delete at this peer. */
  async count(bucket: BucketName, filter: InvalidateFilter): Promise<number> {
    let count = 0;
    for await (const keys of this.#findCandidates(bucket, filter)) {
      for (const entry of this.#select(bucket, keys, filter)) {
        if (hasValue(entry) && getExpiry(entry) > this.#store.now()) count++;
      }
    }
    return count;
  }

  /**
   * Returns the values that match the filter. This includes values that have expired on this peer, because
   * another peer may have renewed their TTL.
   */
  #select(bucket: BucketName, keys: readonly string[], filter: InvalidateFilter): Entry[] {
    const view = this.#store.view(bucket);
    const selects = buildSelector(filter);
    const selected: Entry[] = [];
    for (const key of keys) {
      const cell = view.get(bucket, key);
      const [current] = cell;
      if (!current || !isDeletable(current)) continue;
      if (selects(key, getTags(cell))) selected.push(current);
    }
    return selected;
  }

  /**
   * Waits until no write is pending. Afterwards, the caller's reads see all earlier writes, and any new write
   * is ordered after those writes. This guarantee lasts until the caller next yields to the event loop.
   */
  async #waitForPendingWrites(): Promise<void> {
    for (;;) {
      const applied = this.#store.whenApplied();
      if (!applied) return;
      await applied;
    }
  }

  /** Waits for a turn of the event loop that no other invalidation uses, so that their work does not add up. */
  #takeTurn(): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(() => nextTurn());
    return this.#lastTurn;
  }

  /** Yields pages of candidate keys: a superset of the keys that the invalidation selects. */
  async *#findCandidates(bucket: BucketName, filter: RuleFilter): AsyncGenerator<string[]> {
    const range = {
      prefix: getCommonPrefix(filter),
      tag: filter.tag,
      ...(filter.from !== undefined && { from: filter.from }),
      ...(filter.to !== undefined && { to: filter.to }),
      limit: KEYS_PER_COMMIT,
      keysOnly: true,
      withExpired: true,
    };
    let after: string | undefined;
    do {
      const rest = after === undefined ? range : { ...range, after };
      const page = await this.#store.scan(bucket, rest);
      yield page.rows.map(({ key }) => key);
      after = page.after;
      if (after !== undefined) await this.#takeTurn();
    } while (after !== undefined);
  }

  /** Frees the invalidation rules of a dropped copy. */
  forget(bucket: BucketName): void {
    this.#rules.forget(bucket);
    this.#overflows.delete(bucket);
    this.#observedSince.delete(bucket);
  }

  #mayHaveRules(bucket: BucketName): boolean {
    return !this.#rules.isEmpty || this.#overflows.has(bucket);
  }

  recordChanges(list: ChangeList): void {
    this.#loadRules();
    const mayMatchRule = list.from && this.#mayHaveRules(list.bucket);
    if (mayMatchRule) {
      for (const change of list.changes) this.recordChange(change);
    }
  }

  recordChange({ bucket, entry, cell, from }: CellUpdate): void {
    const { key } = entry;
    // Rules apply only to the writes that arrive from other peers.
    if (!from || !this.#mayHaveRules(bucket)) return;
    const [current] = cell;
    if (!current || !isDeletable(current)) return;
    const version = getVersionToInvalidate(current);
    const overflow = this.#findOverflow(bucket);
    if (overflow && version.stamp < overflow.before) this.#applyOverflowLater(bucket);
    const rule = this.#rules.find(bucket, key, getTags(cell), version.stamp);
    if (!rule) return;
    this.#store.write(bucket, [{ key, invalidates: version }]).catch(() => this.#applyLater(rule));
  }
}

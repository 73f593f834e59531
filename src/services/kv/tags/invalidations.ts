import { setImmediate as nextTurn } from 'node:timers/promises';
import { nanoid } from 'nanoid';
import type { Reads, WriteResult } from '../../../contract/types/rows.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import { getCommonPrefix, type InvalidateFilter } from '../../../model/base/wildcard-pattern.ts';
import { getCellKey } from '../../../model/cell.ts';
import type { Entry } from '../../../model/entry.ts';
import { getVersionToInvalidate, isDeletable } from '../../../model/ephemeral-keys.ts';
import { buildSelector, type ErasureRule, type RuleFilter } from '../../../model/erasure/erasure-rule.ts';
import {
  getFilteredKey,
  selectErased,
  toErasure,
  toErasureOp,
} from '../../../model/erasure/prepare-erasure.ts';
import { RULE_ID_LENGTH, toRuleOp } from '../../../model/erasure/rule-entry.ts';
import { excludeIdempotencyRecords } from '../../../model/idempotency-record-keys.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import { stampMillis } from '../../../model/timestamp.ts';
import { getExpiry, hasValue, type WallClock } from '../../../model/ttl.ts';
import type { WriteOp } from '../../../model/write-op.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { LogEvent, PendingRules } from '../../../replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';
import type { Engine, ReadableState } from '../../../runtime/engine.ts';
import { writeInParts } from '../writes/write-in-parts.ts';
import { getTags } from './tag-index.ts';

/** The maximum number of keys invalidated in one commit. */
const KEYS_PER_COMMIT = 1_000;

/** The store in which `Invalidations` finds and deletes values. */
export interface InvalidationStore {
  readonly now: WallClock;
  readonly onLog: (event: LogEvent) => void;
  readonly engine: Pick<Engine, 'state' | 'bucket' | 'buckets' | 'peekStamp' | 'write' | 'enqueue'>;
  /** @throws if the bucket cannot be read */
  view(bucket: BucketName): StoreView;
  whenOrdered(bucket: BucketName): Promise<void> | undefined;
  /** Resolves when all earlier writes are readable. Returns `undefined` if no write is pending. */
  whenApplied(): Promise<void> | undefined;
  readonly scan: Reads['scan'];
  write(bucket: string, ops: readonly WriteOp[]): Promise<WriteResult[]>;
}

/**
 * Invalidates values by tag, prefix or pattern. It deletes the matching values on this peer, and stores a rule in
 * the bucket. The replica of each holder erases the earlier writes that arrive after the rule. For those that it
 * already stores, it delivers the rule to `applyRules`. See "Erasure" in docs/internals/replication.md.
 */
export class Invalidations {
  readonly #store: InvalidationStore;
  /** The rules whose writes are pending. The replica may not know them yet. */
  readonly #adding = new Set<ErasureRule & { readonly bucket: BucketName }>();
  /** The store whose copies `#observedSince` describes. */
  #observed: ReadableState | undefined;
  /** Since when this peer has received the rules of each copy, in milliseconds since 1970. */
  readonly #observedSince = new Map<BucketName, number>();
  #revision: string | undefined;
  /** The batches of rules that are running or have been applied. */
  readonly #started = new WeakSet<PendingRules['rules']>();
  /** Resolves in the last turn of the event loop that an invalidation has reserved. */
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(store: InvalidationStore) {
    this.#store = store;
    this.#observeStore();
  }

  /**
   * @returns how many unexpired values were invalidated at this peer
   * @throws RumeurError `LIMIT_REACHED`
   */
  async invalidate(bucket: BucketState, filter: InvalidateFilter): Promise<number> {
    // A leader orders all writes, so no earlier write can arrive later.
    if (bucket.policy.usesConsensus) return this.#deleteMatches(bucket, filter);
    checkRoom(bucket);
    const stored = this.#addRule(bucket.name, { filter, before: this.readClock() }, true);
    const [, count] = await Promise.all([stored, this.#deleteMatches(bucket, filter)]);
    return count;
  }

  /**
   * Returns a function that adds a rule for the writes before now, once the caller deletes the last ones that
   * this peer has. The rule also deletes the ones that have arrived meanwhile.
   * @throws RumeurError `LIMIT_REACHED`
   */
  prepareRule(bucket: BucketState, filter: RuleFilter): () => Promise<void> {
    checkRoom(bucket);
    const before = this.readClock();
    return () => this.#addRule(bucket.name, { filter, before });
  }

  async #addRule(bucket: BucketName, rule: ErasureRule, isApplied?: true): Promise<void> {
    const op = toRuleOp(nanoid(RULE_ID_LENGTH), { rules: [rule], isApplied });
    const adding = { bucket, filter: rule.filter, before: rule.before };
    this.#adding.add(adding);
    this.#revision = undefined;
    try {
      await this.#store.engine.write(bucket, [op], () => undefined);
    } finally {
      this.#adding.delete(adding);
    }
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
  mayBeInvalidatedSince(
    { name, rules }: BucketState,
    key: string,
    tags: readonly string[],
    time: number,
  ): boolean {
    this.#observeStore();
    // A rule may have been collected before this peer started, or before it got its copy.
    if (time < (this.#observedSince.get(name) ?? Infinity)) return true;
    // A rule of the same millisecond must count.
    if (rules.mayErase(key, tags, time - 1)) return true;
    return this.#adding
      .values()
      .some(
        ({ bucket, before, filter }) => bucket === name && before >= time && buildSelector(filter)(key, tags),
      );
  }

  /** Two calls return the same id only at one peer, and only if the bucket has got no rule in between. */
  readRevision({ rules }: BucketState): string {
    this.#observeStore();
    this.#revision ??= nanoid();
    return `${this.#revision}-${rules.revision}`;
  }

  /** Call this when a copy starts to serve. */
  observe(bucket: BucketName): void {
    this.#observedSince.set(bucket, this.readClock());
    this.#revision = undefined;
  }

  /** Call this when a copy is dropped. */
  forget(bucket: BucketName): void {
    this.#observedSince.delete(bucket);
  }

  #observeStore(): void {
    const { engine } = this.#store;
    const { state } = engine;
    if (state === this.#observed || state.error) return;
    this.#observed = state;
    for (const { name } of engine.buckets()) this.observe(name);
  }

  /** Applies a batch of rules to the stored values, and reports that to the replica. */
  async applyRules({ bucket, rules }: PendingRules): Promise<void> {
    if (this.#started.has(rules)) return;
    this.#started.add(rules);
    try {
      for (const rule of rules) await this.#applyRule(bucket, rule);
      this.#store.engine.enqueue({ kind: 'rulesApplied', bucket, rules });
    } catch (thrown) {
      // The replica delivers the batch again.
      this.#started.delete(rules);
      // The copy does not serve, or the peer cannot write. The status reports either cause.
      if (thrown instanceof RumeurError) return;
      const { message, stack } = thrown as Error;
      this.#store.onLog({ level: 'error', event: 'erasure-failed', message, fields: { stack } });
    }
  }

  async #applyRule(bucket: BucketName, rule: ErasureRule): Promise<void> {
    await this.#takeTurn();
    const { engine } = this.#store;
    const { policy } = engine.bucket(bucket);
    const { tag, ...keyFilter } = rule.filter;
    const selectsKey = buildSelector(keyFilter);
    const erasure = toErasure(rule);
    const pages =
      tag === undefined ? this.#pageStoredKeys(bucket, keyFilter) : this.#findCandidates(bucket, rule.filter);
    for await (const keys of pages) {
      const view = this.#store.view(bucket);
      const ops = keys
        .filter((key) => selectsKey(getFilteredKey(policy, key), []))
        .filter((key) => selectErased(policy, view.get(bucket, key), erasure).length > 0)
        .map((key) => toErasureOp(key, erasure));
      if (ops.length > 0) await writeInParts(ops, (part) => engine.write(bucket, part, () => []));
    }
  }

  /** Unlike a scan, it yields the key of each member of a set. */
  async *#pageStoredKeys(bucket: BucketName, filter: RuleFilter): AsyncGenerator<string[]> {
    await this.#store.whenOrdered(bucket);
    let range = excludeIdempotencyRecords<IndexRange>(toRange(filter));
    for (;;) {
      const cells = this.#store.view(bucket).cells(bucket, range);
      const keys = Iterator.from(cells).take(KEYS_PER_COMMIT).map(getCellKey).toArray();
      yield keys;
      if (keys.length < KEYS_PER_COMMIT) return;
      range = { ...range, after: keys.at(-1) as string };
      await this.#takeTurn();
    }
  }

  async #deleteMatches({ name: bucket, policy }: BucketState, filter: InvalidateFilter): Promise<number> {
    const { tag } = filter;
    const toOp = (entry: Entry): WriteOp => {
      const { key } = entry;
      if (!policy.usesConsensus) return { key, invalidates: getVersionToInvalidate(entry) };
      if (tag === undefined) return { key, value: null };
      // Another write may reach the leader first, so the delete requires that the key still has the tag.
      return { key, value: null, ifTag: tag };
    };
    let count = 0;
    for await (const keys of this.#findCandidates(bucket, filter)) {
      await this.#waitForPendingWrites();
      const ops = this.#select(bucket, keys, filter).map(toOp);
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
    const { policy } = this.#store.engine.bucket(bucket);
    const selected: Entry[] = [];
    for (const key of keys) {
      const cell = policy.resolve(view.get(bucket, key));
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
      ...toRange(filter),
      tag: filter.tag,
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
}

const toRange = (filter: RuleFilter): IndexRange => ({
  prefix: getCommonPrefix(filter),
  ...(filter.from !== undefined && { from: filter.from }),
  ...(filter.to !== undefined && { to: filter.to }),
});

/** @throws RumeurError `LIMIT_REACHED` */
function checkRoom({ name, rules }: BucketState): void {
  if (!rules.isFull) return;
  throw new RumeurError(
    'LIMIT_REACHED',
    `nothing was deleted: the bucket '${toUserName(name)}' keeps too many earlier calls of clear and invalidate for a member that has not received them`,
    { hint: 'start the members that are down, or remove them with `rumeur <config> decommission -- <id>`' },
  );
}

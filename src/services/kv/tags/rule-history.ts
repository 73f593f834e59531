import type { BucketName } from '../../../model/base/ids.ts';
import { type Stamp, STAMP_ZERO } from '../../../model/timestamp.ts';

export interface PastRule {
  /** A repeated invalidation has the same id. */
  readonly id: string;
  readonly bucket: BucketName;
  readonly before: Stamp;
  readonly bytes: number;
  readonly selects: (key: string, tags: readonly string[]) => boolean;
}

interface BucketRuleHistory {
  readonly rules: Set<PastRule>;
  /** The latest `before` timestamp of all rules, including the forgotten ones. */
  latest: Stamp;
  /** The latest `before` timestamp of the forgotten rules. */
  forgottenUpTo: Stamp;
}

/**
 * Remembers the last invalidation rules that have expired or did not fit in the index, so that the peer can
 * still check the lease of a load against them. Of the rules that it forgets, it keeps the latest time.
 */
export class RuleHistory {
  readonly #maxBytes: number;
  /** Oldest first. */
  readonly #rules = new Map<string, PastRule>();
  readonly #buckets = new Map<BucketName, BucketRuleHistory>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(rule: PastRule): void {
    const existing = this.#rules.get(rule.id);
    if (existing && existing.before >= rule.before) return;
    if (existing) this.#remove(existing);
    const history = this.#getHistory(rule.bucket);
    if (rule.before > history.latest) history.latest = rule.before;
    history.rules.add(rule);
    this.#rules.set(rule.id, rule);
    this.#bytes += rule.bytes;
    if (this.#bytes > this.#maxBytes) this.#trim();
  }

  /** Whether a remembered rule applies to a write with this timestamp, or a forgotten rule might. */
  mayApplyTo(bucket: BucketName, key: string, tags: readonly string[], stamp: Stamp): boolean {
    const history = this.#buckets.get(bucket);
    // The write is newer than every past rule. That is usual, because most loads end before any rule expires.
    if (!history || stamp >= history.latest) return false;
    if (stamp < history.forgottenUpTo) return true;
    for (const rule of history.rules) {
      if (stamp < rule.before && rule.selects(key, tags)) return true;
    }
    return false;
  }

  /** Removes all traces of a dropped copy. */
  forget(bucket: BucketName): void {
    const history = this.#buckets.get(bucket);
    if (!history) return;
    for (const rule of history.rules) this.#remove(rule);
    this.#buckets.delete(bucket);
  }

  /** Forgets the older half at once, because finding the first entry of a `Map` is slow after many deletes. */
  #trim(): void {
    for (const rule of this.#rules.values()) {
      if (this.#bytes <= this.#maxBytes / 2) return;
      const history = this.#getHistory(rule.bucket);
      if (rule.before > history.forgottenUpTo) history.forgottenUpTo = rule.before;
      this.#remove(rule);
    }
  }

  #remove(rule: PastRule): void {
    this.#getHistory(rule.bucket).rules.delete(rule);
    this.#rules.delete(rule.id);
    this.#bytes -= rule.bytes;
  }

  #getHistory(bucket: BucketName): BucketRuleHistory {
    return this.#buckets.getOrInsertComputed(bucket, () => ({
      rules: new Set<PastRule>(),
      latest: STAMP_ZERO,
      forgottenUpTo: STAMP_ZERO,
    }));
  }
}

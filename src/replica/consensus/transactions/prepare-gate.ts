import type { BucketName } from '../../../model/base/ids.ts';
import { parseStoredName } from '../../../model/placement/stored-names.ts';
import { parsePartners, PARTNERS_KEY } from '../../../model/transactions/partners.ts';
import { MAX_BUCKETS } from '../../../protocol/limits.ts';
import type { Turn } from '../../core/turn.ts';
import type { GroupContext } from '../group-context.ts';
import type { PendingState } from '../proposals/pending-state.ts';

/** The limit on concurrent pauses. At the limit, a new pause replaces the oldest one. */
const MAX_PAUSES = 64;

/**
 * The leader's part in a consistent backup. See "Backups" in docs/internals/consensus.md. Reads of
 * several keys and deletions use pauses too, so that transactions cannot starve them.
 *
 * Pauses are kept only in memory. It is safe to lose one at any time, because the backup compares
 * `prepareIndex` before and after its snapshots, and starts again if the index has changed.
 */
export class PrepareGate {
  readonly #context: GroupContext;
  readonly #pending: PendingState;
  /** When each pause ends, on the monotonic clock. */
  readonly #pauses = new Map<string, number>();
  #partners: ReadonlySet<BucketName>;
  #prepareIndex: number;

  constructor(context: GroupContext, pending: PendingState, turn: Turn) {
    this.#context = context;
    this.#pending = pending;
    this.#partners = new Set(parsePartners(pending.get(turn, PARTNERS_KEY)));
    // The log includes this leader's first write, so no earlier leader has confirmed this index.
    this.#prepareIndex = pending.lastIndex;
  }

  /** Starts, changes or ends a pause. Returns the `prepareIndex` of `StepResult`. */
  pause({ now }: Turn, id: string, durationMs: number): number {
    if (durationMs === 0) this.#pauses.delete(id);
    else this.#pauses.set(id, now + durationMs);
    if (this.#pauses.size > MAX_PAUSES) {
      const [oldest] = this.#pauses.keys();
      this.#pauses.delete(oldest as string);
    }
    return this.#prepareIndex;
  }

  isPaused({ now }: Turn): boolean {
    for (const [id, until] of this.#pauses) {
      if (until <= now) this.#pauses.delete(id);
    }
    return this.#pauses.size > 0;
  }

  /** Must follow each new prepare record, so that the log lists the partners before any of the writes. */
  onPrepared(buckets: readonly BucketName[]): void {
    const { core, log } = this.#context;
    this.#prepareIndex = this.#pending.lastIndex;
    const added = buckets.filter((name) => name !== log.bucket.name && !this.#partners.has(name));
    if (added.length === 0) return;
    const partners = [...this.#partners, ...added]
      .filter((name) => !core.placement.catalog.isDeleted(parseStoredName(name)))
      .slice(-MAX_BUCKETS);
    this.#pending.appendRecord(PARTNERS_KEY, partners);
    this.#partners = new Set(partners);
  }
}

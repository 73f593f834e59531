import { getProbationMs, type SweepContext } from './retention.js';
import type { RecordOf } from './signed-record.js';
import { BY_CHECKPOINT, type TrustState } from './trust-state.js';
import type { TrustStore } from './trust-store.js';

/** A key is forgotten only if this many keys have joined since it was last seen. */
export const MIN_LATER_JOINS = 64;

/** When each key joined and when it was last seen, according to the signed records. */
export class KeyActivity {
  /** The valid admissions that all peers have. Those of a temporary peer stay local. */
  readonly admissions: readonly RecordOf<'admit'>[];
  /** A key of the checkpoint has joined at the time 0. */
  readonly joinedAt = new Map<string, number>();
  /** A key that has joined by this time has been known here for the whole probation, even if it was backdated. */
  readonly establishedBy: number;
  /** The latest cutoff that this peer accepts for a checkpoint. It is negative if it accepts none. */
  readonly maxCutoff: number;
  readonly #lastSeen = new Map<string, number>();
  readonly #horizon: number;

  constructor({ state, self }: TrustStore, { now, retentionMs, isTemporary }: SweepContext) {
    this.#horizon = now + retentionMs;
    this.admissions = state.listValidAdmissions().filter(({ by }) => by !== self || !isTemporary);
    for (const { by, statement } of this.admissions) {
      const isSettled = by === BY_CHECKPOINT;
      this.#join(statement.subject, isSettled ? 0 : statement.at);
      if (!isSettled) this.#join(by, statement.at);
    }
    this.#readSignsOfLife(state);
    const probationMs = getProbationMs(retentionMs);
    this.establishedBy = now - retentionMs - probationMs;
    // Only joins advance the cutoff, so an isolated or stopped part of the cluster forgets no key.
    // A running peer renews its presence record within `probationMs`, so it was seen after the cutoff.
    const joins = [...this.joinedAt.values()].filter((at) => at <= this.establishedBy).sort((a, b) => a - b);
    this.maxCutoff = (joins.at(-MIN_LATER_JOINS) ?? 0) - probationMs;
  }

  getLastSeen(key: string): number {
    return this.#lastSeen.get(key) ?? 0;
  }

  #readSignsOfLife(state: TrustState): void {
    for (const [key, { statement }] of state.presences) {
      if (state.isMember(key)) this.#see(key, statement.at);
    }
    // An eviction stays until every remaining peer has had the time to receive it.
    for (const { by, statement } of state.evictionRecords) {
      this.#see(by, statement.at);
      this.#see(statement.subject, statement.at);
    }
  }

  #join(key: string, at = 0): void {
    this.joinedAt.set(key, Math.min(at, this.joinedAt.get(key) ?? Infinity));
    this.#see(key, at);
  }

  #see(key: string, at = 0): void {
    // A date from a clock that was far ahead would keep the key for years.
    if (at <= this.#horizon) this.#lastSeen.set(key, Math.max(at, this.getLastSeen(key)));
  }
}

import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { count, type Intervals, subtract, within } from '../../model/base/intervals.ts';
import type { Component, InputHandlers } from '../core/component.ts';
import type { ReplicaInput } from '../core/inputs-and-effects.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { CHECK_INTERVAL_MS, getDeadline } from './wait-limits.ts';

type Request = Extract<ReplicaInput, { kind: 'awaitCovered' }>;

/** Beyond this number of waits, a further one fails with `OVERLOADED`. */
const MAX_LOCAL_WAITS = 8_192;

interface Row {
  readonly bucket: BucketName;
  readonly writerId: WriterId;
  readonly seqs: Intervals;
}

/** Its times are in awake time. */
interface Wait {
  readonly request: Request;
  /** The rows of the target that were not known to be covered at the last check. */
  readonly rows: Row[];
  readonly startedAt: number;
  progressAt: number;
  missingCount: number;
}

/** Waits until the vectors of this peer cover a target. Broadcast and anti-entropy deliver the writes. */
export class LocalWaits implements Component {
  readonly name = 'waits';
  /** When to check the limits. */
  #nextAt = Infinity;
  readonly #core: ReplicaCore;
  readonly #waits = new Set<Wait>();

  readonly inputs: InputHandlers = { awaitCovered: (turn, request) => this.#add(turn, request) };

  constructor(core: ReplicaCore) {
    this.#core = core;
    core.tables.register('local_waits', MAX_LOCAL_WAITS, () => this.#waits.size);
  }

  #add(turn: Turn, request: Request): void {
    if (this.#waits.size >= MAX_LOCAL_WAITS) {
      turn.reply(request.request, createOverloadedError());
      return;
    }
    const rows = request.target.flatMap(([bucket, dots]) =>
      Array.from(dots.entries(), ([writerId, seqs]) => ({ bucket, writerId, seqs })),
    );
    const startedAt = this.#core.pauses.toAwakeTime(turn.now);
    this.#waits.add({
      request,
      rows,
      startedAt,
      progressAt: startedAt,
      missingCount: this.#countMissing(rows),
    });
    this.#nextAt = Math.min(this.#nextAt, turn.now + CHECK_INTERVAL_MS);
  }

  get isBusy(): boolean {
    return this.#waits.size > 0;
  }

  nextWakeAt(): number {
    return this.#nextAt;
  }

  end(turn: Turn): void {
    for (const wait of this.#waits) {
      this.#dropCoveredRows(wait);
      if (wait.rows.length === 0) this.#complete(turn, wait, true);
    }
    if (turn.now >= this.#nextAt) this.#checkLimits(turn);
    if (this.#waits.size === 0) this.#nextAt = Infinity;
  }

  /** Stops at the first missing row, so that a turn costs the same for a target of any size. */
  #dropCoveredRows({ rows }: Wait): void {
    const lastMissing = rows.findLastIndex((row) => !within(row.seqs, this.#getCovered(row)));
    rows.length = lastMissing + 1;
  }

  /** A bucket that this peer no longer holds leaves nothing to wait for. */
  #getCovered({ bucket, writerId, seqs }: Row): Intervals {
    return this.#core.buckets.get(bucket)?.vector.get(writerId) ?? seqs;
  }

  #countMissing(rows: readonly Row[]): number {
    return rows.reduce((sum, row) => sum + count(subtract(row.seqs, this.#getCovered(row))), 0);
  }

  #checkLimits(turn: Turn): void {
    const { pauses, links } = this.#core;
    const awake = pauses.toAwakeTime(turn.now);
    const previousCheckAt = this.#nextAt - CHECK_INTERVAL_MS;
    // A missing write may be a large value that is still arriving.
    const isReceiving = [...links.values()].some(({ receivingAt }) => receivingAt >= previousCheckAt);
    for (const wait of this.#waits) {
      const missingCount = this.#countMissing(wait.rows);
      if (isReceiving || missingCount < wait.missingCount) wait.progressAt = awake;
      wait.missingCount = missingCount;
      const deadline = getDeadline(wait.request, wait.startedAt, wait.progressAt);
      if (awake >= deadline) this.#complete(turn, wait, false);
    }
    this.#nextAt = turn.now + CHECK_INTERVAL_MS;
  }

  #complete(turn: Turn, wait: Wait, isCovered: boolean): void {
    this.#waits.delete(wait);
    turn.reply(wait.request.request, { kind: 'covered', isCovered });
  }
}

const createOverloadedError = (): RumeurError =>
  new RumeurError('OVERLOADED', `${MAX_LOCAL_WAITS} calls are already waiting for writes of other peers`, {
    hint: 'retry later',
  });

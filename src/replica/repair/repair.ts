import { getOrCreate } from '../../model/base/collections.ts';
import type { Link } from '../../protocol/link-state.ts';
import { type BucketState, isBehindOwnWatermark } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import { clearRemoteVector } from '../sync/remote-vectors.ts';
import {
  type MessageHandlers,
  type InputHandlers,
  type EventListeners,
  type Component,
  rejectRequest,
} from '../core/component.ts';
import type { RepairOutcome, RepairReport } from '../core/repair-result.ts';
import type { Turn } from '../core/turn.ts';
import { RepairResponder } from './responder.ts';
import { RepairInitiator } from './initiator.ts';
import { Verification } from './verification.ts';

/**
 * The minimum interval between log messages about the same divergence. It is also the delay before retrying a
 * repair that changed nothing.
 */
const REPORT_MS = 60_000;
/** The outcomes that count as a failure of the neighbour. Other neighbours are then preferred for a while. */
const FAILURES: ReadonlySet<RepairOutcome> = new Set(['stalled', 'cancelled', 'deferred']);

/** Tracks a bucket whose data differs between this peer and one neighbour. */
interface Divergence {
  reportedAt: number;
  /** The earliest time for the next repair, after a session that changed nothing. */
  retryAt: number;
}

/**
 * The repair component. It compares a bucket with a neighbour, first by block hashes and then entry by entry.
 * It serves `verify` requests, and handles the two cases that a delta cannot fix:
 * - The neighbour has garbage-collected tombstones that this peer never received.
 * - The peers have equal version vectors but different state hashes.
 */
export class Repair implements Component {
  readonly name = 'repair';
  readonly #initiator: RepairInitiator;
  readonly #responder: RepairResponder;
  readonly #verification: Verification;
  readonly #divergences = new WeakMap<Link, Map<BucketState, Divergence>>();
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners;

  constructor(core: ReplicaCore) {
    const initiator = new RepairInitiator(core);
    const responder = new RepairResponder(core);
    const verification = new Verification(core, initiator);
    this.#initiator = initiator;
    this.#responder = responder;
    this.#verification = verification;
    this.handlers = {
      compare: (turn, link, message) => responder.enqueue(turn, link, message),
      listing: (turn, link, message) => responder.enqueue(turn, link, message),
      differ: (_turn, link, message, size) => initiator.onDiffer(link, message, size),
      answer: (turn, link, message, size) => initiator.onAnswer(turn, link, message, size),
      cancel: (turn, link, { request, reason }) => initiator.onCancel(turn, link, request, reason),
    };
    this.inputs = {
      verify: (turn, { request, target, bucket }) => {
        try {
          verification.begin(turn, request, target, bucket);
        } catch (error) {
          rejectRequest(turn, request, error);
        }
      },
    };
    this.on = {
      // The remote peer has garbage-collected tombstones that the local peer never received. Before
      // requesting a delta, remove the local values that those tombstones would have deleted (rule "watermark
      // check" in docs/internals/replication.md).
      repairRequired: (turn, { link, bucket }) => {
        if (!initiator.start(turn, link, bucket, 'purge')) clearRemoteVector(link, bucket);
      },
      unshared: (turn, { link, bucket }) => {
        initiator.onUnshared(turn, link, bucket);
        responder.onUnshared(link, bucket);
        this.#divergences.get(link)?.delete(bucket);
      },
      diverged: (turn, { link, bucket, hasTtlDifference }) =>
        this.#onDiverged(turn, link, bucket, hasTtlDifference),
      purgedAhead: (turn, { link, bucket, hasTtlDifference }) =>
        this.#onPurgedAhead(turn, link, bucket, hasTtlDifference),
      repairEnded: (turn, { link, bucket, report }) => {
        this.#onRepairEnded(turn, link, bucket, report);
        if (report.mode === 'verify') verification.onRepairEnded(turn, report);
      },
    };
  }

  /** Handles a bucket for which both peers have the same version vector but different data. */
  #onDiverged(turn: Turn, link: Link, bucket: BucketState, hasTtlDifference: boolean): void {
    const divergence = this.#getDivergence(link, bucket);
    if (turn.now >= divergence.reportedAt + REPORT_MS) {
      divergence.reportedAt = turn.now;
      const message = `bucket '${bucket.name}' has diverged from a peer (same writes, different data); repairing it`;
      turn.log('error', 'divergence', message, { peer: link.hello?.peer });
    }
    if (turn.now >= divergence.retryAt) this.#initiator.start(turn, link, bucket, 'repair', hasTtlDifference);
  }

  /** Repairs an expected difference without an alarm. Waiting is not enough, because the deletes may be lost. */
  #onPurgedAhead(turn: Turn, link: Link, bucket: BucketState, hasTtlDifference: boolean): void {
    if (turn.now < this.#getDivergence(link, bucket).retryAt) return;
    if (isBehindOwnWatermark(bucket)) {
      this.#initiator.start(turn, link, bucket, 'repair', hasTtlDifference);
      return;
    }
    // A purge adopts the neighbour's watermark, so this peer's other neighbours will expect the difference too.
    this.#initiator.start(turn, link, bucket, 'purge');
  }

  #getDivergence(link: Link, bucket: BucketState): Divergence {
    const byBucket = getOrCreate(this.#divergences, link, () => new Map());
    return getOrCreate(byBucket, bucket, () => ({ reportedAt: -Infinity, retryAt: -Infinity }));
  }

  #onRepairEnded(turn: Turn, link: Link, bucket: BucketState, report: RepairReport): void {
    const { mode, outcome, dropped, repaired, roundTrips, bytes } = report;
    const hasChanged = dropped + repaired > 0;
    const hasFailed = FAILURES.has(outcome) && link.shared.has(bucket.name);
    if (mode !== 'verify' && hasFailed) bucket.backoff.add(link, turn.now);
    const hasTimedOut = outcome === 'stalled' || outcome === 'overdue';
    const foundNothing = outcome === 'done' && !hasChanged;
    const madeNoProgress = hasTimedOut || foundNothing;
    if (mode === 'repair' && madeNoProgress) this.#getDivergence(link, bucket).retryAt = turn.now + REPORT_MS;
    turn.log(hasChanged ? 'warn' : 'debug', 'reconciled', `reconciled bucket '${bucket.name}' with a peer`, {
      peer: link.hello?.peer,
      mode,
      outcome,
      dropped,
      repaired,
      roundTrips,
      bytes,
    });
    // The purge did not finish, so the remote peer would refuse another delta request. Discard the local copy
    // of the remote version vector. This stops the local peer from requesting deltas until it receives the
    // vector again.
    if (mode === 'purge' && outcome !== 'done') clearRemoteVector(link, bucket);
  }

  wake(turn: Turn): void {
    this.#verification.wake(turn);
    this.#initiator.wake(turn);
    this.#responder.wake(turn);
  }

  get isBusy(): boolean {
    return this.#initiator.isBusy || this.#responder.isBusy;
  }

  nextWakeAt(now: number): number {
    return Math.min(
      this.#verification.nextWakeAt(),
      this.#initiator.nextWakeAt(now),
      this.#responder.nextWakeAt(now),
    );
  }
}

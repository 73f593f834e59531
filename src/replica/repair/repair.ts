import { getOrCreate } from '../../model/base/collections.js';
import { toRumeurError } from '../../model/base/errors.js';
import type { Link } from '../../protocol/link.js';
import type { BucketState } from '../core/bucket-state.js';
import type { ReplicaCore } from '../core/shared-state.js';
import { clearRemoteVector } from '../sync/remote-vectors.js';
import type { MessageHandlers, InputHandlers, EventListeners, Component } from '../core/component.js';
import type { RepairOutcome, RepairReport } from '../core/repair-result.js';
import type { Turn } from '../core/turn-context.js';
import { RepairResponder } from './responder.js';
import { RepairInitiator } from './initiator.js';
import { Verification } from './verification.js';

/** A divergence is reported, and after a repair that found nothing looked into again, at most this often, milliseconds. */
const REPORT_MS = 60_000;
/** Ends of a session after which others are asked first. */
const FAILURES: ReadonlySet<RepairOutcome> = new Set(['stalled', 'cancelled', 'deferred']);

/** The divergence of one bucket from what the other side of one link holds. */
interface Divergence {
  reportedAt: number;
  /** Until when it is let be: the last session found nothing to do about it here. */
  retryAt: number;
}

/**
 * The component that compares buckets by range hashes, then entry by entry. It runs for `verify`, and where a
 * delta cannot help: behind a GC watermark, or when equal version vectors have different state hashes.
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
      differ: (_turn, link, message, size) => initiator.differ(link, message, size),
      answer: (turn, link, message, size) => initiator.answer(turn, link, message, size),
      cancel: (turn, link, { request, reason }) => initiator.cancelled(turn, link, request, reason),
    };
    this.inputs = {
      verify: (turn, { request, target, bucket }) => {
        try {
          verification.begin(turn, request, target, bucket);
        } catch (error) {
          turn.reply(request, toRumeurError(error));
        }
      },
    };
    this.on = {
      // First what the other side has dropped must go here too (rule 6).
      repairRequired: (turn, { link, bucket }) => {
        if (!initiator.start(turn, link, bucket, 'purge')) clearRemoteVector(link, bucket);
      },
      diverged: (turn, { link, bucket, hasTtlDifference }) =>
        this.#diverged(turn, link, bucket, hasTtlDifference),
      repairEnded: (turn, { link, bucket, report }) => {
        this.#ended(turn, link, bucket, report);
        if (report.mode === 'verify') verification.sessionEnded(turn, report);
      },
    };
  }

  /** Both sides cover the same writes of the bucket and hold other data. */
  #diverged(turn: Turn, link: Link, bucket: BucketState, hasTtlDifference: boolean): void {
    const divergence = this.#getDivergence(link, bucket);
    if (turn.now >= divergence.reportedAt + REPORT_MS) {
      divergence.reportedAt = turn.now;
      const message = `bucket '${bucket.name}' covers the same writes as a peer and holds other data; it is being repaired`;
      turn.log('error', 'divergence', message, { peer: link.hello?.peer });
    }
    if (turn.now >= divergence.retryAt) this.#initiator.start(turn, link, bucket, 'repair', hasTtlDifference);
  }

  #getDivergence(link: Link, bucket: BucketState): Divergence {
    const ofLink = getOrCreate(this.#divergences, link, () => new Map());
    return getOrCreate(ofLink, bucket, () => ({ reportedAt: -Infinity, retryAt: -Infinity }));
  }

  /** A session has ended, whoever began it. */
  #ended(turn: Turn, link: Link, bucket: BucketState, report: RepairReport): void {
    const { mode, outcome, dropped, repaired, roundTrips, bytes } = report;
    const hasChanged = dropped + repaired > 0;
    if (mode !== 'verify' && FAILURES.has(outcome)) bucket.backoff.add(link, turn.now);
    const isFruitless = outcome === 'done' ? !hasChanged : outcome === 'stalled' || outcome === 'overdue';
    if (mode === 'repair' && isFruitless) this.#getDivergence(link, bucket).retryAt = turn.now + REPORT_MS;
    turn.log(hasChanged ? 'warn' : 'debug', 'reconciled', `reconciled bucket '${bucket.name}' with a peer`, {
      peer: link.hello?.peer,
      mode,
      outcome,
      dropped,
      repaired,
      roundTrips,
      bytes,
    });
    // Else a delta would be refused again at once: not before the other side says anew what it covers.
    if (mode === 'purge' && outcome !== 'done') clearRemoteVector(link, bucket);
  }

  wake(turn: Turn): void {
    this.#verification.wake(turn);
    this.#initiator.wake(turn);
    this.#responder.wake(turn);
  }

  nextWakeAt(now: number): number {
    return Math.min(
      this.#verification.nextWakeAt(),
      this.#initiator.nextWakeAt(now),
      this.#responder.nextWakeAt(now),
    );
  }
}

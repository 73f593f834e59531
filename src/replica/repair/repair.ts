import { getOrMake } from '../../model/base/get-or-make.js';
import { toRumeurError } from '../../model/base/errors.js';
import type { Link } from '../../protocol/link.js';
import type { Bucket } from '../core/bucket.js';
import type { Core } from '../core/core.js';
import { forget } from '../sync/remote-vectors.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import type { ReconcileOutcome, ReconcileReport } from '../core/repair-result.js';
import type { Turn } from '../core/turn.js';
import { Answerer } from './responder.js';
import { Asker } from './initiator.js';
import { Verification } from './verification.js';

/** A divergence is reported, and after a repair that found nothing looked into again, at most this often, milliseconds. */
const REPORT_MS = 60_000;
/** Ends of a session after which others are asked first. */
const FAILURES: ReadonlySet<ReconcileOutcome> = new Set(['stalled', 'cancelled', 'deferred']);

/** The divergence of one bucket from what the other side of one link holds. */
interface Divergence {
  reportedAt: number;
  /** Until when it is let be: the last session found nothing to do about it here. */
  fruitlessUntil: number;
}

/**
 * Compares buckets entry by entry, by sums of ranges: when somebody asks, and where deltas cannot help, which is below a floor, and where
 * equal vectors hold unequal data.
 */
export class Reconciliation implements Part {
  readonly name = 'reconciliation';
  readonly #asker: Asker;
  readonly #answerer: Answerer;
  readonly #verification: Verification;
  readonly #divergences = new WeakMap<Link, Map<Bucket, Divergence>>();
  readonly handlers: Handlers;
  readonly inputs: Inputs;
  readonly on: Listeners;

  constructor(core: Core) {
    const asker = new Asker(core);
    const answerer = new Answerer(core);
    const verification = new Verification(core, asker);
    this.#asker = asker;
    this.#answerer = answerer;
    this.#verification = verification;
    this.handlers = {
      compare: (turn, link, message) => answerer.ask(turn, link, message),
      listing: (turn, link, message) => answerer.ask(turn, link, message),
      differ: (_turn, link, message, size) => asker.differ(link, message, size),
      answer: (turn, link, message, size) => asker.answer(turn, link, message, size),
      cancel: (turn, link, { request, reason }) => asker.cancelled(turn, link, request, reason),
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
      below: (turn, { link, bucket }) => {
        if (!asker.start(turn, link, bucket, 'shed')) forget(link, bucket);
      },
      diverged: (turn, { link, bucket, hasTtlDifference }) =>
        this.#diverged(turn, link, bucket, hasTtlDifference),
      reconciled: (turn, { link, bucket, report }) => {
        this.#ended(turn, link, bucket, report);
        if (report.mode === 'verify') verification.sessionEnded(turn, report);
      },
    };
  }

  /** Both sides cover the same writes of the bucket and hold other data. */
  #diverged(turn: Turn, link: Link, bucket: Bucket, hasTtlDifference: boolean): void {
    const divergence = this.#divergenceOf(link, bucket);
    if (turn.now >= divergence.reportedAt + REPORT_MS) {
      divergence.reportedAt = turn.now;
      const message = `bucket '${bucket.name}' covers the same writes as a peer and holds other data; it is being repaired`;
      turn.note('error', 'divergence', message, { peer: link.hello?.peer });
    }
    if (turn.now >= divergence.fruitlessUntil)
      this.#asker.start(turn, link, bucket, 'repair', hasTtlDifference);
  }

  #divergenceOf(link: Link, bucket: Bucket): Divergence {
    const ofLink = getOrMake(this.#divergences, link, () => new Map());
    return getOrMake(ofLink, bucket, () => ({ reportedAt: -Infinity, fruitlessUntil: -Infinity }));
  }

  /** A session has ended, whoever began it. */
  #ended(turn: Turn, link: Link, bucket: Bucket, report: ReconcileReport): void {
    const { mode, outcome, dropped, repaired, roundTrips, bytes } = report;
    const hasChanged = dropped + repaired > 0;
    if (mode !== 'verify' && FAILURES.has(outcome)) bucket.setbacks.add(link, turn.now);
    const isFruitless = outcome === 'done' ? !hasChanged : outcome === 'stalled' || outcome === 'overdue';
    if (mode === 'repair' && isFruitless)
      this.#divergenceOf(link, bucket).fruitlessUntil = turn.now + REPORT_MS;
    turn.note(hasChanged ? 'warn' : 'debug', 'reconciled', `reconciled bucket '${bucket.name}' with a peer`, {
      peer: link.hello?.peer,
      mode,
      outcome,
      dropped,
      repaired,
      roundTrips,
      bytes,
    });
    // Else a delta would be refused again at once: not before the other side says anew what it covers.
    if (mode === 'shed' && outcome !== 'done') forget(link, bucket);
  }

  wake(turn: Turn): void {
    this.#verification.wake(turn);
    this.#asker.wake(turn);
    this.#answerer.wake(turn);
  }

  nextWakeAt(now: number): number {
    return Math.min(
      this.#verification.nextWakeAt(),
      this.#asker.nextWakeAt(now),
      this.#answerer.nextWakeAt(now),
    );
  }
}

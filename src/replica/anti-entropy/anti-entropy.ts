import type { ReplicaCore } from '../core/replica-core.ts';
import type { MessageHandlers, EventListeners, Component } from '../core/component.ts';
import type { Turn } from '../core/turn.ts';
import type { StoreBatch } from '../state/store-interface.ts';
import { DigestExchange } from './digest-exchange.ts';
import { PullScheduler } from './pull-scheduler.ts';
import { DeltaPull } from './delta-pull.ts';
import { DigestRounds } from './digest-rounds.ts';
import { DeltaSource } from './delta-source.ts';

/**
 * The anti-entropy component. It compares version vectors with the neighbours, fetches the writes that this
 * peer lacks, and serves the writes that they lack.
 */
export class AntiEntropy implements Component {
  readonly name = 'anti-entropy';
  readonly #rounds: DigestRounds;
  readonly #pull: DeltaPull;
  readonly #digests: DigestExchange;
  readonly #source: DeltaSource;
  readonly handlers: MessageHandlers;
  readonly on: EventListeners;
  /** Whether a delta may need `beforeCommit`. */
  followsCommits = false;

  constructor(core: ReplicaCore) {
    const source = new DeltaSource(core);
    const rounds = new DigestRounds(core);
    const pull = new DeltaPull(core, rounds);
    const scheduler = new PullScheduler(core, pull);
    const digests = new DigestExchange(core, scheduler, rounds);
    this.#rounds = rounds;
    this.#pull = pull;
    this.#digests = digests;
    this.#source = source;
    this.handlers = {
      digest: (turn, link, message) => digests.onDigest(turn, link, message),
      same: (_turn, link, message) => digests.onSame(link, message),
      vectors: (turn, link, message) => digests.onVectors(turn, link, message),
      deltaRequest: (turn, link, message) => {
        this.followsCommits = true;
        source.onRequest(turn, link, message);
      },
      chunk: (turn, link, message, size) => pull.onChunk(turn, link, message, size),
      repairRequired: (turn, link, { request }) => pull.onRepairRequired(turn, link, request),
      credit: (_turn, link, message) => source.onCredit(link, message),
      cancel: (turn, link, { request }) => {
        source.onCancel(link, request);
        pull.onCancel(turn, link, request);
      },
    };
    this.on = {
      linked: (turn, { link, hello }) => digests.linkUp(turn, link, hello.buckets),
      shared: (turn, { link, bucket }) => digests.onShared(turn, link, bucket),
      caughtUp: (turn) => digests.onCaughtUp(turn),
      unshared: (turn, { link, bucket }) => {
        source.stop(link, bucket);
        pull.onUnshared(turn, link, bucket);
      },
      unlinked: (turn) => scheduler.schedule(turn.now),
      resumed: (turn, { link, isOlder }) => {
        // Push messages sent on the closed link may have been lost, so compare the version vectors again.
        if (isOlder) rounds.sendDigest(turn, link);
      },
      vectorsWanted: (turn, { link, onAnswer }) => rounds.sendDigest(turn, link, onAnswer),
      congested: (_turn, { link }) => {
        link.flow.lagging = true;
      },
      behind: (turn, { link }) => rounds.sendDigest(turn, link),
      vectorNeeded: (turn, { link, bucket }) => digests.sendVector(turn, link, bucket),
      mayFetch: (turn) => scheduler.schedule(turn.now),
      repairEnded: (turn, { link, report }) => {
        scheduler.schedule(turn.now);
        // The remote peer may need a repair too. Send it a digest, so that it can detect its own differences.
        if (report.mode === 'repair' && !link.closing) rounds.sendDigest(turn, link);
      },
    };
  }

  /** While `followsCommits` is set, the replica calls it with each turn's changes, which the store does not have yet. */
  beforeCommit(batch: StoreBatch): void {
    this.followsCommits = this.#source.isBusy;
    if (this.followsCommits) this.#source.keepRemoved(batch);
  }

  wake(turn: Turn): void {
    this.#pull.wake(turn);
    this.#rounds.wake(turn);
    this.#digests.wake(turn);
    if (!turn.hasWritten) this.#source.serve(turn);
  }

  get isBusy(): boolean {
    return this.#source.isBusy || this.#digests.isBusy;
  }

  nextWakeAt(now: number): number {
    if (this.#source.canSend) return now;
    return Math.min(this.#pull.nextWakeAt(now), this.#rounds.nextWakeAt(), this.#digests.nextWakeAt(now));
  }
}

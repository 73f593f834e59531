import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import type { Turn } from '../core/turn.js';
import { AntiEntropy } from './anti-entropy.js';
import { PullChoice } from './pull-scheduler.js';
import { DeltaPull } from './pull.js';
import { Rounds } from './rounds.js';
import { DeltaSource } from './delta-source.js';

/** Finds out who lacks what, by version vectors, and fetches or gives it. */
export class Deltas implements Part {
  readonly name = 'deltas';
  readonly #rounds: Rounds;
  readonly #pull: DeltaPull;
  readonly #antiEntropy: AntiEntropy;
  readonly #source: DeltaSource;
  readonly handlers: Handlers;
  readonly inputs: Inputs;
  readonly on: Listeners;

  constructor(core: Core) {
    const source = new DeltaSource(core);
    const rounds = new Rounds(core);
    const pull = new DeltaPull(core, rounds);
    const choice = new PullChoice(core, pull);
    const antiEntropy = new AntiEntropy(core, choice, rounds);
    this.#rounds = rounds;
    this.#pull = pull;
    this.#antiEntropy = antiEntropy;
    this.#source = source;
    this.handlers = {
      digest: (turn, link, message) => antiEntropy.digest(turn, link, message),
      same: (turn, link, message) => antiEntropy.same(turn, link, message),
      vectors: (turn, link, message) => antiEntropy.vectors(turn, link, message),
      deltaRequest: (turn, link, message) => source.request(turn, link, message),
      chunk: (turn, link, message, size) =>
        pull.hasAsked(message.request) ? pull.receive(turn, link, message, size) : 'unasked',
      repairRequired: (turn, link, { request }) =>
        pull.hasAsked(request) ? pull.below(turn, link, request) : 'unasked',
      credit: (_turn, link, { request, chunks }) => source.credit(link, request, chunks),
      cancel: (turn, link, { request }) => {
        source.cancel(link, request);
        pull.cancelled(turn, link, request);
      },
    };
    this.inputs = { compare: (turn, { request }) => rounds.askAll(turn, request) };
    this.on = {
      linked: (turn, { link, hello }) => antiEntropy.linkUp(turn, link, hello.buckets),
      unlinked: (turn) => {
        rounds.settle(turn);
        choice.consider(turn.now);
      },
      resumed: (turn, { link, isOlder }) => {
        // With the younger link pushes may have gone: what the other side was known to cover is old.
        if (isOlder) rounds.ask(turn, link);
      },
      behind: (turn, { link }) => rounds.ask(turn, link),
      mayFetch: (turn) => choice.consider(turn.now),
      reconciled: (turn, { link, report }) => {
        choice.consider(turn.now);
        // What was repaired here shows the other side what it has to repair itself.
        if (report.mode === 'repair' && !link.closing) rounds.ask(turn, link);
      },
    };
  }

  wake(turn: Turn): void {
    this.#pull.wake(turn);
    this.#rounds.wake(turn);
    this.#antiEntropy.wake(turn);
    if (!turn.wrote) this.#source.serve(turn);
  }

  nextWakeAt(now: number): number {
    if (this.#source.busy) return now;
    return Math.min(this.#pull.nextWakeAt(now), this.#rounds.nextWakeAt(), this.#antiEntropy.nextWakeAt(now));
  }
}

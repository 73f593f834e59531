import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { LeaderOp } from '../../../src/model/consensus/leader-command-types.ts';
import { Violation } from '../violation.ts';
import type { CommitHistory } from './history.ts';
import type { LeaderCluster } from './cluster.ts';

const ATTEMPTS = 3;
const MAX_RETRY_DELAY_MS = 1_000;

/**
 * Simulated clients that send idempotent requests, many of which are rejected or change nothing. The clients
 * retry each request at random peers, while other clients modify the same data key. All definitive outcomes
 * for one idempotency key must be equal.
 */
export class IdempotentClients {
  readonly #cluster: LeaderCluster;
  readonly #history: CommitHistory;
  readonly #random: Random;
  readonly #pickPeer: () => SimPeer;
  /**
   * Maps each idempotency key to the first definitive outcome that a client received for it. A conditional
   * write stores its idempotency key as the written value.
   */
  readonly #outcomes = new Map<string, string>();

  constructor(cluster: LeaderCluster, history: CommitHistory, pickPeer: () => SimPeer) {
    this.#cluster = cluster;
    this.#history = history;
    this.#random = cluster.world.stream('idempotent callers');
    this.#pickPeer = pickPeer;
  }

  /**
   * Sends an idempotent request with some probability. These clients are active in one run out of five, and
   * make a third of the calls in such a run.
   * @param value a value that is unique within the run
   * @returns whether a request was sent
   */
  tryAct(peer: SimPeer, key: string, value: string): boolean {
    const random = this.#random;
    const isActiveRun = this.#cluster.world.seed % 5 === 1;
    if (!isActiveRun || random.float() >= 1 / 3) return false;
    const condition = random.pick([{ value: null }, { value, ifVersion: null }, { value, ifVersion: '*' }]);
    const op = { key, value, ...condition, idempotencyKey: value };
    // With `acks: 1`, a successful write may still be lost. For such a request, only a rejection counts as a
    // definitive outcome.
    this.#send(peer, op, { leaderOnlyAck: random.float() < 0.5 });
    for (let i = 1; i < ATTEMPTS; i++) {
      this.#cluster.world.after(random.integer(1, MAX_RETRY_DELAY_MS), () =>
        this.#send(this.#pickPeer(), op),
      );
    }
    return true;
  }

  #send(
    peer: SimPeer,
    op: LeaderOp & { readonly idempotencyKey: string },
    { leaderOnlyAck = false } = {},
  ): void {
    this.#cluster.send(peer, { do: 'write', ops: [op], leaderOnlyAck }, (result) => {
      const isDefinitive = result instanceof Error ? result.code === 'PRECONDITION_FAILED' : !leaderOnlyAck;
      if (!isDefinitive) return;
      const outcome = result instanceof Error ? result.code : JSON.stringify(result.rows?.map(Object.values));
      const first = this.#outcomes.get(op.idempotencyKey) ?? outcome;
      this.#outcomes.set(op.idempotencyKey, first);
      if (first !== outcome) {
        throw new Violation('inconsistent retry', `${JSON.stringify(op)} got ${first}, then ${outcome}`);
      }
    });
  }

  /** Checks at the end of a run that no retry of a rejected request was applied. */
  checkAll(): void {
    for (const { value, seq } of this.#history.writes) {
      if (value !== null && this.#outcomes.get(value) === 'PRECONDITION_FAILED') {
        throw new Violation('inconsistent retry', `${value} was rejected, but was applied as write ${seq}`);
      }
    }
  }
}

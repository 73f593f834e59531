import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { Random } from '../../../src/model/base/random.js';
import type { LeaderOp } from '../../../src/model/consensus/proposal.js';
import { Violation } from '../violation.js';
import type { History } from './history.js';
import type { Stage } from './stage.js';

const ATTEMPTS = 3;
const MAX_RETRY_DELAY_MS = 1_000;

/**
 * Sends idempotent requests that are often rejected or change nothing, and retries them at any peer while
 * other callers change the key. Every final answer to one idempotency key must be the same.
 */
export class IdempotentCallers {
  readonly #stage: Stage;
  readonly #history: History;
  readonly #random: Random;
  readonly #pickPeer: () => SimPeer;
  /** By idempotency key, which is also the value of a conditional write. */
  readonly #outcomes = new Map<string, string>();

  constructor(stage: Stage, history: History, pickPeer: () => SimPeer) {
    this.#stage = stage;
    this.#history = history;
    this.#random = stage.world.stream('idempotent callers');
    this.#pickPeer = pickPeer;
  }

  /**
   * Sends a request in one of five worlds, for a third of the calls.
   * @param value unique in this world
   * @returns whether it sent one
   */
  tryAct(peer: SimPeer, key: string, value: string): boolean {
    const random = this.#random;
    if (this.#stage.world.seed % 5 !== 1 || random.float() >= 1 / 3) return false;
    const terms = random.pick([{ value: null }, { value, ifVersion: null }, { value, ifVersion: '*' }]);
    const op = { key, value, ...terms, idempotencyKey: value };
    // A write with `acks: 1` may be lost, so only its rejection is final.
    this.#send(peer, op, random.float() < 0.5);
    for (let i = 1; i < ATTEMPTS; i++)
      this.#stage.world.after(random.integer(1, MAX_RETRY_DELAY_MS), () =>
        this.#send(this.#pickPeer(), op, false),
      );
    return true;
  }

  #send(peer: SimPeer, op: LeaderOp & { readonly idempotencyKey: string }, isHasty: boolean): void {
    this.#stage.ask(peer, { do: 'write', ops: [op], isHasty }, (answer) => {
      if (answer instanceof Error ? answer.code !== 'PRECONDITION_FAILED' : isHasty) return;
      const outcome = answer instanceof Error ? answer.code : JSON.stringify(answer.rows?.map(Object.values));
      const first = this.#outcomes.get(op.idempotencyKey) ?? outcome;
      this.#outcomes.set(op.idempotencyKey, first);
      if (first !== outcome)
        throw new Violation('one outcome a key', `${JSON.stringify(op)} got ${first}, then ${outcome}`);
    });
  }

  /** At the end: no copy of a rejected request was applied. */
  checkAll(): void {
    for (const { value, seq } of this.#history.writes)
      if (value !== null && this.#outcomes.get(value) === 'PRECONDITION_FAILED')
        throw new Violation('one outcome a key', `${value} was rejected, and is write ${seq}`);
  }
}

import { RumeurError } from '../../model/base/errors.js';
import type { BucketName } from '../../model/base/ids.js';
import type { Deed, Verdict } from '../../model/consensus/proposal.js';
import type { Leadership, QuorumRecoveryResult, Role } from '../../model/consensus/leadership.js';
import type { Loop } from '../../runtime/loop.js';
import type { Assembly } from '../../replica/consensus/raft-group.js';
import { countFailureTolerance } from '../../replica/consensus/voter-health.js';
import type { Soon } from '../kv/reads.js';
import { BucketLocks } from './bucket-locks.js';
import type { Led } from './led.js';

/** The peer in its present life. */
export interface Host {
  readonly name: string;
  isClosed(): boolean;
  /** Its replica then hears of nothing any more, and may still take itself for the leader. */
  hasFailed(): boolean;
  /** @throws why nothing can be written */
  loop(): Loop;
  assembly(bucket: BucketName): Assembly;
  /** Why nothing can be read. */
  over(): RumeurError | undefined;
}

/** A bucket with a leader, over all lives of its peer. */
export class LedBucket implements Led {
  readonly name: BucketName;
  readonly patienceMs: number;
  readonly locks: BucketLocks;
  readonly #host: Host;

  constructor(name: BucketName, host: Host, patienceMs: number) {
    this.name = name;
    this.#host = host;
    this.patienceMs = patienceMs;
    this.locks = new BucketLocks(this, host.name);
  }

  get isClosed(): boolean {
    return this.#host.isClosed();
  }

  get #assembly(): Assembly {
    return this.#host.assembly(this.name);
  }

  get role(): Role {
    return this.#host.hasFailed() ? 'follower' : this.#assembly.role;
  }

  get leaderName(): string | undefined {
    return this.#host.hasFailed() ? undefined : this.#assembly.confirmedLeader?.name;
  }

  get leadership(): Leadership {
    const { leadership } = this.#assembly;
    if (!this.#host.hasFailed()) return leadership;
    // The replica has stopped, so its view of the links is stale. A failed peer has no links and no vote.
    const { term, commitIndex, uncommitted } = leadership;
    const voters = leadership.voters.map((voter) => ({ ...voter, linked: false, state: 'down' as const }));
    const failureTolerance = countFailureTolerance([voters]);
    const warning = 'the store of this peer has failed: run `rumeur <config> voters` at another peer';
    return {
      role: 'follower',
      term,
      leader: null,
      voters,
      failureTolerance,
      commitIndex,
      uncommitted,
      warning,
    };
  }

  async ask(deed: Deed, withinMs = this.patienceMs): Promise<Verdict> {
    return (await this.#host.loop().deed(this.name, deed, withinMs)).verdict;
  }

  async recoverQuorum(): Promise<QuorumRecoveryResult> {
    return (await this.#host.loop().ask({ kind: 'recoverQuorum', bucket: this.name })).result;
  }

  /** Why it must not be read in this turn (rule 12). */
  get refusal(): RumeurError | undefined {
    return this.#host.over() ?? (this.#assembly.hall.ledger.isWhole ? undefined : catchingUp(this.name));
  }

  whenReady<T>(read: () => Soon<T>, withinMs = this.patienceMs): Soon<T> {
    const over = this.#host.over();
    if (over) throw over;
    return this.#assembly.readers.isReady ? read() : this.#later(read, performance.now() + withinMs);
  }

  async #later<T>(read: () => Soon<T>, until: number): Promise<T> {
    for (;;) {
      await this.#host
        .loop()
        .ask({ kind: 'catchUp', bucket: this.name, withinMs: until - performance.now() });
      // The loop may have taken in half of the next transaction since it replied.
      const { refusal } = this;
      if (!refusal) return read();
      if (performance.now() >= until) throw refusal;
    }
  }
}

const catchingUp = (bucket: string): RumeurError =>
  new RumeurError('CATCHING_UP', `this peer would show some writes of '${bucket}' without those before`, {
    hint: 'try again, with a new snapshot if it is one, or ask another peer',
  });

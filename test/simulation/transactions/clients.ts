import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { RumeurError } from '../../../src/model/base/errors.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { coordinate } from '../../../src/model/transactions/coordinator.ts';
import type { StepMachine, TransactionOutcome } from '../../../src/model/transactions/transaction-types.ts';
import { filterVisible } from '../../../src/model/ttl.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import { Violation } from '../violation.ts';
import { getGroup, type TransactionCluster, WITHIN_MS } from './cluster.ts';
import type { TransactionKey, ClientRequest, KeyReading, TransactionHistory } from './history.ts';
import type { StepRouter } from './router.ts';

type OutcomeCallback = (outcome: TransactionOutcome | RumeurError) => void;

/** Sends transactions, reads and plain writes from random peers, and records what the callers see. */
export class TransactionClients {
  readonly #cluster: TransactionCluster;
  readonly #router: StepRouter;
  readonly #history: TransactionHistory;
  readonly #random: Random;

  constructor(cluster: TransactionCluster, router: StepRouter, history: TransactionHistory, random: Random) {
    this.#cluster = cluster;
    this.#router = router;
    this.#history = history;
    this.#random = random;
  }

  /** Commits a transaction. Some callers use an idempotency key and retry, even during the first attempt. */
  commit(request: ClientRequest, onCommit?: () => void): void {
    const cluster = this.#cluster;
    const random = this.#random;
    const record = this.#history.begin(request);
    let first: string | undefined;
    const onOutcome = (outcome: TransactionOutcome | RumeurError): void => {
      record(outcome);
      if (outcome instanceof Error) {
        cluster.count(outcome.code);
        return;
      }
      cluster.count('rows' in outcome ? 'commits' : 'failed checks');
      const comparable = 'rows' in outcome ? outcome.rows.map((row) => [row.found, row.sum]) : outcome;
      const text = JSON.stringify(comparable);
      if (first !== undefined) cluster.count('replays');
      else if ('rows' in outcome) this.#onCommitted(request, onCommit);
      first ??= text;
      if (text !== first) throw new Violation('two outcomes', `${first}, and then ${text}`);
    };
    if (random.float() < 0.3) this.#driveTwice(request, onOutcome);
    else this.#drive(this.#coordinate(request, undefined), request, onOutcome);
  }

  /** Retries with an idempotency key, after a delay or just as the first attempt decides. */
  #driveTwice(request: ClientRequest, onOutcome: OutcomeCallback): void {
    const idempotencyKey = this.#random.id();
    const seen = { hasRetried: false, hasCommitted: false, wasRefused: false };
    const checkRetry = (): void => {
      if (seen.hasCommitted && seen.wasRefused) {
        throw new Violation(
          'retry refused',
          'a retry did not wait for the prepared attempt, which committed',
        );
      }
    };
    const retry = ({ isPrepared }: { isPrepared: boolean }): void => {
      if (seen.hasRetried) return;
      seen.hasRetried = true;
      this.#drive(this.#coordinate(request, idempotencyKey), request, (outcome) => {
        onOutcome(outcome);
        seen.wasRefused = isPrepared && outcome instanceof Error && outcome.code === 'KEY_LOCKED';
        checkRetry();
      });
    };
    const retriesAtDecision = this.#random.float() < 0.5;
    const firstAttempt = watchDecision(this.#coordinate(request, idempotencyKey), () => {
      if (retriesAtDecision) retry({ isPrepared: true });
    });
    this.#drive(firstAttempt, request, (outcome) => {
      onOutcome(outcome);
      seen.hasCommitted = 'rows' in outcome;
      checkRetry();
    });
    const maxDelayMs = this.#random.pick([30, 150]) ?? 0;
    this.#cluster.after(this.#random.integer(0, maxDelayMs), () => retry({ isPrepared: false }));
  }

  #coordinate({ checks, ops }: ClientRequest, idempotencyKey: string | undefined): StepMachine {
    return coordinate({
      id: this.#random.id(),
      // Safety must not depend on the coordinator's clock.
      startedAt: Math.round(this.#cluster.world.time) + this.#random.integer(-200, 200),
      checks: checks.map(({ bucket, key, version }) => ({ bucket, key, version })),
      ops,
      idempotencyKey,
    });
  }

  #drive(machine: StepMachine, { late }: ClientRequest, then: OutcomeCallback): void {
    const { running, peers } = this.#cluster.world;
    const firstPeer = peers[0] as SimPeer;
    const coordinator = this.#random.pick(running) ?? firstPeer;
    this.#router.drive(coordinator, machine, then, late);
  }

  #onCommitted({ checks, ops }: ClientRequest, onCommit: (() => void) | undefined): void {
    const buckets = new Set([...checks, ...ops].map(({ bucket }) => bucket)).size;
    this.#cluster.count(`commits in ${buckets}`);
    const written = this.#random.pick(ops);
    if (written && !onCommit) this.#cluster.after(0.01, () => this.read(written));
    onCommit?.();
  }

  /** Sends a plain write, which knows nothing of transactions. */
  write({ bucket, key }: TransactionKey, value: string | null): void {
    const record = this.#history.begin({ checks: [], ops: [{ bucket, key, value }] });
    const command = { do: 'write', ops: [{ key, value }], leaderOnlyAck: false, forward: true } as const;
    this.#cluster.propose(this.#pickVoter(bucket), bucket, command, (reply) => {
      if (reply instanceof Error) {
        this.#cluster.count(`plain ${reply.code}`);
        record(reply);
      } else {
        this.#cluster.count('plain writes');
        record({ rows: reply.rows ?? [] });
      }
    });
  }

  /** Performs a linearizable read in the same way as the library. */
  read({ bucket, key }: TransactionKey): void {
    const cluster = this.#cluster;
    const peer = this.#pickVoter(bucket);
    const begin = cluster.world.now;
    const { incarnation } = peer;
    const onReply = (reply: unknown): void => {
      if (reply instanceof Error || peer.incarnation !== incarnation) return;
      if (!getGroup(peer, bucket).readBarrier.isReady) {
        cluster.request(
          peer,
          (request) => ({ kind: 'catchUp', request, bucket, withinMs: WITHIN_MS }),
          onReply,
        );
        return;
      }
      cluster.count('reads');
      this.#history.addRead(begin, this.#readStore(peer, { bucket, key }));
    };
    cluster.propose(peer, bucket, { do: 'read', keys: [key] }, onReply);
  }

  /**
   * Reads keys at random voters, so the values may be stale and need not belong together. Returns `undefined`
   * if a voter is down, or is still behind the previous seed.
   */
  readLocally(keys: readonly TransactionKey[]): KeyReading[] | undefined {
    const readings = keys.flatMap((key) => {
      const peer = this.#pickVoter(key.bucket);
      const { commitIndex } = getGroup(peer, key.bucket).context.log;
      const isUsable = peer.running && commitIndex >= this.#history.getStartIndex(key.bucket);
      return isUsable ? this.#readStore(peer, key) : [];
    });
    return readings.length === keys.length ? readings : undefined;
  }

  #readStore(peer: SimPeer, { bucket, key }: TransactionKey): KeyReading {
    const [entry] = filterVisible(peer.view.get(bucket, key), () => this.#cluster.world.time);
    return {
      bucket,
      key,
      version: entry ? dotToText(entry) : null,
      value: entry ? Number(entry.value) : null,
    };
  }

  #pickVoter(bucket: BucketName): SimPeer {
    const leader = this.#random.float() < 0.7 ? this.#cluster.findLeader(bucket) : undefined;
    return leader ?? (this.#random.pick(this.#cluster.listVoters(bucket)) as SimPeer);
  }
}

/** Calls `onDecide` when the coordinator sends its decision. */
function* watchDecision(machine: StepMachine, onDecide: () => void): StepMachine {
  let next = machine.next();
  while (!next.done) {
    const [step] = next.value.steps;
    if (step?.command.do === 'decide') onDecide();
    const replies = yield next.value;
    next = machine.next(replies);
  }
}

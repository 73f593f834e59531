import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../../simulator/world.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { CommandResult, LeaderCommand } from '../../../src/model/consensus/leader-command-types.ts';
import type { PendingTransaction } from '../../../src/model/transactions/transaction-types.ts';
import type { RaftGroup } from '../../../src/replica/consensus/raft-group.ts';
import type { Effects, ReplicaInput } from '../../../src/replica/core/inputs-and-effects.ts';
import { Violation } from '../violation.ts';

export const ELECTION_MS = 100;
/** The timeout of a request. It exceeds the age at which a leader recovers a prepared transaction. */
export const WITHIN_MS = 4 * ELECTION_MS;
const PEERS = 4;

type ReplyCallback = (reply: CommandResult | RumeurError) => void;

export const getGroup = (peer: SimPeer, bucket: BucketName): RaftGroup =>
  peer.replica.raftGroups.get(bucket) as RaftGroup;

export const createUnknownError = (): RumeurError => new RumeurError('OUTCOME_UNKNOWN', 'no reply');

/** Simulated peers with two or three leader buckets. Each bucket has other voters, and only they hold it. */
export class TransactionCluster {
  readonly world: World;
  readonly buckets: readonly BucketName[];
  /** How often each event has happened during the current seed. */
  tally = new Map<string, number>();
  trace: ((line: string) => void) | undefined;
  onOverdue: ((leader: SimPeer, pending: PendingTransaction) => void) | undefined;
  readonly #voters = new Map<BucketName, readonly number[]>();
  readonly #requests = new Map<number, { readonly peer: SimPeer; readonly then: ReplyCallback }>();
  #lastRequest = 0;
  #timers = 0;

  constructor(seed: number) {
    const world = new World(seed, { policies: {}, network: { delayMs: [1, 4], coalesces: true } });
    const { random } = world;
    this.world = world;
    world.observer = { handled: (peer, _input, effects) => this.#onHandled(peer, effects) };
    const voterCounts = [3, random.integer(1, 3)];
    if (random.float() < 0.5) voterCounts.push(random.integer(1, 2));
    random.shuffle(voterCounts);
    this.buckets = voterCounts.map((size, i) => {
      const bucket = `bucket${i}` as BucketName;
      this.#voters.set(
        bucket,
        Array.from({ length: size }, (_, n) => (i + n) % PEERS),
      );
      return bucket;
    });
    for (let i = 0; i < PEERS; i++) this.#addPeer(i);
  }

  #addPeer(index: number): void {
    const buckets = [...this.#voters]
      .filter(([, voters]) => voters.includes(index))
      .map(([name, voters]) => [name, { policy: 'leader', voters: voters.map(buildPeerUrl) }] as const);
    this.world.addPeer({
      peers: Array.from({ length: PEERS }, (_, i) => buildPeerUrl(i)).toSpliced(index, 1),
      flushMs: [1, 3],
      settings: {
        buckets: Object.fromEntries(buckets),
        leader: { heartbeatMs: ELECTION_MS / 2, electionTimeoutMs: ELECTION_MS },
        dialBackoffMs: [30, 150],
        deltaChunkBytes: 65_536,
      },
    });
  }

  #onHandled(peer: SimPeer, { replies, deliveries = [], logEvents }: Effects): void {
    for (const { level, event, message, fields } of logEvents) {
      this.trace?.(`${peer.url}: ${message}`);
      if (event === 'elected') this.count('elections');
      if (level === 'error' || fields?.['code'] === 'PROTOCOL_MISMATCH') {
        throw new Violation(`logged ${event}`, `${peer.url}: ${message} ${JSON.stringify(fields)}`);
      }
    }
    for (const { request, outcome } of replies) {
      if (outcome instanceof Error) this.#reply(request, outcome);
      else if (outcome.kind === 'commandResult') this.#reply(request, outcome.result);
      else this.#reply(request, {});
    }
    for (const delivery of deliveries) {
      if ('overdue' in delivery) this.after(0, () => this.onOverdue?.(peer, delivery.overdue));
    }
  }

  #reply(request: number, reply: CommandResult | RumeurError): void {
    const then = this.#requests.get(request)?.then;
    this.#requests.delete(request);
    if (then) this.after(0, () => then(reply));
  }

  count(event: string): void {
    this.tally.set(event, (this.tally.get(event) ?? 0) + 1);
  }

  /** Whether no request and no callback of `after` is outstanding. */
  get isIdle(): boolean {
    return this.#timers + this.#requests.size === 0;
  }

  after(delayMs: number, run: () => void): void {
    this.#timers++;
    this.world.after(delayMs, () => {
      this.#timers--;
      run();
    });
  }

  listVoters(bucket: BucketName): SimPeer[] {
    return this.world.peers.filter(({ index }) => this.#voters.get(bucket)?.includes(index));
  }

  /** Returns a running peer that believes that it is the leader. It may have been deposed. */
  findLeader(bucket: BucketName): SimPeer | undefined {
    return this.listVoters(bucket).find((peer) => peer.running && getGroup(peer, bucket).role === 'leader');
  }

  /** Calls `then` exactly once, even if the peer crashes. */
  request(peer: SimPeer, buildInput: (request: number) => ReplicaInput, then: ReplyCallback): void {
    const request = ++this.#lastRequest;
    this.#requests.set(request, { peer, then });
    if (peer.running) peer.take(buildInput(request));
    else this.#reply(request, new RumeurError('NOT_LEADER', 'the peer is down'));
  }

  propose(peer: SimPeer, bucket: BucketName, command: LeaderCommand, then: ReplyCallback): void {
    const input = { bucket, command, withinMs: WITHIN_MS };
    this.trace?.(`${peer.url} ${bucket} <- ${JSON.stringify(command)}`);
    this.request(
      peer,
      (request) => ({ kind: 'commands', commands: [{ request, ...input }] }),
      (reply) => {
        let id = '';
        if ('header' in command) id = command.header.id;
        else if ('id' in command) id = command.id;
        this.trace?.(`${bucket} ${command.do} ${id} -> ${JSON.stringify(reply)}`);
        then(reply);
      },
    );
  }

  /** @param kept the fraction of the unflushed data that survives */
  crash(victim: SimPeer, kept: number): void {
    victim.crash({ kept });
    for (const [request, { peer }] of this.#requests) {
      if (peer === victim) this.#reply(request, createUnknownError());
    }
  }
}

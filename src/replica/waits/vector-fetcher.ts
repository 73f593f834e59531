import { equalBytes } from '../../model/base/bytes.ts';
import { CATALOG_BUCKET, isSystemBucket, type PeerId } from '../../model/base/ids.ts';
import { countBucketIntervals } from '../../model/vector/version-vector.ts';
import { MAX_SENT_INTERVALS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { NamedPeer, VectorQuery, VectorReport } from '../../protocol/messages.ts';
import type { Component, InputHandlers, MessageHandlers } from '../core/component.ts';
import type { ReplicaInput, VectorScope } from '../core/inputs-and-effects.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { checkRemoteVector } from '../sync/remote-vectors.ts';
import type { Flood } from '../sync/flood.ts';
import { isDistant } from './linked-holders.ts';
import { type AwaitedPeer, VectorRound } from './vector-round.ts';
import { CHECK_INTERVAL_MS, getDeadline } from './wait-limits.ts';

type Request = Extract<ReplicaInput, { kind: 'fetchVectors' }>;

/**
 * The minimum time between two rounds, within which callers share one. For the whole cluster, it is multiplied by
 * the number of members, because each one responds.
 */
const MIN_INTERVAL_MS = 20;

/** A temporary neighbour counts as gone if it is a suspect, or has not responded for this long. */
const MAX_TEMPORARY_SILENCE_MS = 5_000;

/** The requests that wait for the next round of one scope. */
interface Queue {
  readonly scope: VectorScope;
  readonly requests: Request[];
  readyAt: number;
}

interface RunningRound {
  readonly round: VectorRound;
  /** In awake time. */
  readonly startedAt: number;
  readonly requests: Set<Request>;
}

const toNamedPeer = ({ peer, name }: NamedPeer): NamedPeer => ({ peer, name });

/** Fetches the version vectors of other peers, and answers their queries. No answer is older than its request. */
export class VectorFetcher implements Component {
  readonly name = 'waits';
  /** When a round must start, or the limits must be checked. */
  #nextAt = Infinity;
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  readonly #isSuspect: (peer: PeerId) => boolean;
  readonly #queues: Readonly<Record<VectorScope, Queue>> = {
    neighbours: { scope: 'neighbours', requests: [], readyAt: -Infinity },
    cluster: { scope: 'cluster', requests: [], readyAt: -Infinity },
  };
  readonly #running = new Set<RunningRound>();

  readonly handlers: MessageHandlers = {
    vectorQuery: (turn, _link, query) => this.#onQuery(turn, query),
    vectorReport: (turn, _link, report) => this.#onReport(turn, report),
  };
  readonly inputs: InputHandlers = { fetchVectors: (turn, request) => this.#add(turn, request) };

  constructor(core: ReplicaCore, flood: Flood, isSuspect: (peer: PeerId) => boolean) {
    this.#core = core;
    this.#flood = flood;
    this.#isSuspect = isSuspect;
  }

  #add(turn: Turn, request: Request): void {
    this.#queues[request.scope].requests.push(request);
    this.#nextAt = turn.now;
  }

  get isBusy(): boolean {
    return this.#nextAt < Infinity;
  }

  nextWakeAt(): number {
    return this.#nextAt;
  }

  end(turn: Turn): void {
    if (this.#nextAt === Infinity) return;
    this.#nextAt = Infinity;
    for (const queue of Object.values(this.#queues)) this.#startRound(turn, queue);
    for (const running of this.#running) this.#advance(turn, running);
    if (this.#running.size > 0) this.#nextAt = Math.min(this.#nextAt, turn.now + CHECK_INTERVAL_MS);
  }

  #startRound(turn: Turn, queue: Queue): void {
    const { scope, requests, readyAt } = queue;
    if (requests.length === 0) return;
    if (turn.now < readyAt) {
      this.#nextAt = Math.min(this.#nextAt, readyAt);
      return;
    }
    const core = this.#core;
    const intervals = scope === 'cluster' ? 1 + core.members.listActive().length : 1;
    queue.readyAt = turn.now + intervals * MIN_INTERVAL_MS;
    this.#running.add({
      round: new VectorRound(turn, core, this.#flood, scope),
      startedAt: core.pauses.toAwakeTime(turn.now),
      requests: new Set(requests.splice(0)),
    });
  }

  /** Replies to each request that has no peer left to wait for. */
  #advance(turn: Turn, running: RunningRound): void {
    const { round, requests } = running;
    const awake = this.#core.pauses.toAwakeTime(turn.now);
    const unanswered = round.listAwaited();
    const gone = unanswered.filter(({ link }) => link && this.#isGone(link, awake - running.startedAt));
    const awaited = unanswered.filter((peer) => !gone.includes(peer));
    for (const request of requests) {
      if (awaited.some((peer) => awake < this.#getDeadline(running, request, peer))) continue;
      requests.delete(request);
      this.#reply(turn, request, round, { awaited, gone });
    }
    if (requests.size === 0) this.#running.delete(running);
    else round.query(turn);
  }

  #isGone({ hello }: Link, waitedMs: number): boolean {
    if (!hello?.temporary) return false;
    return waitedMs >= MAX_TEMPORARY_SILENCE_MS || this.#isSuspect(hello.peer);
  }

  #getDeadline({ round, startedAt }: RunningRound, request: Request, { peer, link }: AwaitedPeer): number {
    if (request.skipsSuspects && this.#isSuspect(peer)) return -Infinity;
    if (link && !round.answers.has(peer)) {
      const { farWithinMs = Infinity } = request;
      const deadline = getDeadline(request, startedAt, link.heardAt);
      return isDistant(link) ? Math.min(deadline, startedAt + farWithinMs) : deadline;
    }
    // A report may wait behind other data on any link.
    const { links, pauses } = this.#core;
    const receivingAt = Math.max(...Array.from(links.values(), (other) => other.receivingAt));
    return getDeadline(request, startedAt, Math.max(round.reportedAt, pauses.toAwakeTime(receivingAt)));
  }

  #reply(
    turn: Turn,
    { request }: Request,
    { answers }: VectorRound,
    { awaited, gone }: Record<'awaited' | 'gone', readonly AwaitedPeer[]>,
  ): void {
    const silent = awaited.filter(({ peer }) => !answers.has(peer));
    // The failure detector then reaches its verdict sooner, so later rounds can skip a frozen neighbour.
    for (const { link } of silent) {
      if (link && !link.ping) turn.emit({ kind: 'rttWanted', link });
    }
    const settled = new Set([...answers.keys(), ...gone.map(({ peer }) => peer)]);
    const hasAllNeighbours = activeLinks(this.#core).every(({ hello }) => hello && settled.has(hello.peer));
    turn.reply(request, {
      kind: 'vectors',
      peers: [...answers.values()],
      silent: silent.map(toNamedPeer),
      gone: gone.filter(({ peer }) => !answers.has(peer)).map(toNamedPeer),
      isComplete: awaited.length === 0 && hasAllNeighbours,
    });
  }

  #onQuery(turn: Turn, query: VectorQuery): void {
    const report = this.#buildReport(query);
    if (report) this.#flood.respond(turn, report);
  }

  /** Returns `undefined` if the vectors do not fit in a message. This peer then counts as silent. */
  #buildReport({ sender, n, hashes, except }: VectorQuery): VectorReport | undefined {
    const core = this.#core;
    const { peer } = core.self;
    const hellos = activeLinks(core).flatMap(({ hello }) => hello ?? []);
    const neighbours = hellos.filter((hello) => !this.#isSuspect(hello.peer)).map(toNamedPeer);
    const header = { type: 'vectorReport', to: sender, query: n, peer, name: core.options.name } as const;
    if (except.includes(peer)) return { ...header, neighbours, copies: null, buckets: [] };
    const held = [...core.buckets.values()].filter(
      ({ name }) => name === CATALOG_BUCKET || !isSystemBucket(name),
    );
    const remoteHashes = new Map(hashes);
    const differing = held.filter(({ name, vector }) => {
      const remoteHash = remoteHashes.get(name);
      return !remoteHash || !equalBytes(remoteHash, vector.hash());
    });
    if (countBucketIntervals(differing) > MAX_SENT_INTERVALS) return undefined;
    return {
      ...header,
      neighbours,
      copies: held.map(({ name, policy, copy }) => ({ bucket: name, policy: policy.name, copy })),
      buckets: differing.map(({ name, vector }) => [name, vector]),
    };
  }

  #onReport(turn: Turn, report: VectorReport): void {
    for (const [, vector] of report.buckets) checkRemoteVector(vector);
    for (const { round } of this.#running) round.onReport(turn, report);
  }
}

import type { PeerId } from '../../model/base/ids.ts';
import { MAX_MEMBERS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BootstrapQuery, BootstrapReply } from '../../protocol/messages.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import {
  checkHoldersAnswered,
  checkSeedsKnown,
  describeDistantHolder,
  listSeedPeers,
} from './bootstrap-checks.ts';
import type { GroupContext } from './group-context.ts';

/** The first retry is quick, because peers that start together close their duplicate links. */
const MIN_RETRY_MS = 10;
const MAX_RETRY_MS = 2_000;
/** A poll is repeated after this long without a reply. The timeout then doubles, because a link may be slow. */
const MIN_TIMEOUT_MS = 500;
const MAX_TIMEOUT_MS = 60_000;
/** The timeout also lasts this many round trips of the slowest link. */
const ROUND_TRIPS_PER_TIMEOUT = 2;

/** The state of one query. */
interface Round {
  /** The message number of the query. */
  readonly query: number;
  /** The replies without an objection, starting with that of this peer. */
  readonly replies: Map<PeerId, BootstrapReply>;
  /** The peers that a reply lists as neighbours, and that have not replied themselves. */
  readonly awaited: Set<PeerId>;
}

/**
 * Asks all connected peers whether this peer, the *candidate*, may bootstrap a bucket (rule "poll before
 * bootstrap" in docs/internals/consensus.md). The query floods all links, also through peers without the bucket.
 *
 * Each reply lists the neighbours of its sender, and the poll is complete when all listed peers have replied.
 * By induction along any path of open links, every connected peer has then replied, even if the member records
 * are outdated. Losing a message is safe: the poll stays incomplete, and the candidate starts another.
 *
 * Two connected candidates never both succeed. A peer consents only if it has no bootstrap config, and
 * abandons its own poll when it does. If both polls succeeded, each must have started after the other one,
 * which is impossible.
 */
export class BootstrapPoll {
  /** When `advance` must run next. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  #running: Round | undefined;
  #reason = 'waiting for all connected peers to confirm that the bucket is new';
  #retryMs = MIN_RETRY_MS;
  #timeoutMs = MIN_TIMEOUT_MS;

  constructor(context: GroupContext) {
    this.#context = context;
  }

  /** Polls until all peers consent. Returns the reason to wait, or `undefined` if the caller must bootstrap now. */
  advance(turn: Turn): string | undefined {
    const isFirstAttempt = this.dueAt === Infinity;
    if (isFirstAttempt || turn.now >= this.dueAt) this.#start(turn);
    if (!this.#running || this.#running.awaited.size > 0) return this.#reason;
    const { replies } = this.#running;
    const objection = this.#findUnmetSeed(replies) ?? checkHoldersAnswered(this.#context, replies);
    if (objection !== undefined) this.#retryLater(turn, objection);
    return objection;
  }

  /** Call it when this peer is no longer a candidate. */
  cancel(): void {
    this.#running = undefined;
    this.dueAt = Infinity;
  }

  /** Answers the poll of another candidate. Returns the objection, or `undefined` to consent. */
  answer(turn: Turn, candidate: PeerId): string | undefined {
    const { core, log } = this.#context;
    if (log.hardState.bootstrapConfig) return describeDistantHolder(core.options.name);
    if (!this.#running) return undefined;
    // The lower peer id wins, so that one of two concurrent polls succeeds.
    if (core.self.peer < candidate) return describeRival(core.options.name);
    const rivalName = core.members.get(candidate)?.name ?? candidate;
    this.#retryLater(turn, describeRival(rivalName));
    return undefined;
  }

  onReply(turn: Turn, reply: BootstrapReply): void {
    // Ignore a reply to an earlier query, because its sender may have become a candidate since.
    if (this.#running?.query !== reply.query) return;
    if (reply.objection !== null) {
      this.#retryLater(turn, reply.objection);
      return;
    }
    const { replies, awaited } = this.#running;
    if (replies.size >= MAX_MEMBERS) return;
    replies.set(reply.peer, reply);
    awaited.delete(reply.peer);
    for (const peer of reply.neighbours) {
      if (!replies.has(peer)) awaited.add(peer);
    }
    this.dueAt = turn.now + this.#timeoutMs;
  }

  /** Retries early if an awaited neighbour disconnects, because the query or its reply may be lost. */
  onLinkDown(turn: Turn, { hello }: Link): void {
    if (!hello || !this.#running?.awaited.has(hello.peer)) return;
    this.#retryLater(turn, `${hello.name} disconnected before it confirmed that the bucket is new`);
  }

  #start(turn: Turn): void {
    const { core, flood, log } = this.#context;
    const hasTimedOut = this.#running !== undefined;
    if (hasTimedOut) this.#timeoutMs *= 2;
    const linkTimeouts = activeLinks(core).map(({ rtt }) => ROUND_TRIPS_PER_TIMEOUT * rtt.recentMinMs);
    this.#timeoutMs = Math.min(Math.max(this.#timeoutMs, ...linkTimeouts), MAX_TIMEOUT_MS);
    const bucket = log.bucket.name;
    const query: BootstrapQuery = { type: 'bootstrapQuery', ...flood.nextHeader(), bucket, holders: [] };
    const ownReply = buildPollReply(core, query, undefined);
    this.#running = { query: query.n, replies: new Map(), awaited: new Set() };
    // `checkSeedsMet` has checked the seeds of this peer.
    this.onReply(turn, { ...ownReply, unmetSeed: null });
    flood.request(turn, { ...query, holders: ownReply.holders });
  }

  /** Only the candidate's seeds, their seeds and so on may make the candidate wait for an unreached seed. */
  #findUnmetSeed(replies: Round['replies']): string | undefined {
    // The loop also visits the peers that it adds.
    const chain = new Set([this.#context.core.self.peer]);
    for (const peer of chain) {
      const { unmetSeed, seeds } = replies.get(peer) ?? {};
      if (unmetSeed) return unmetSeed;
      for (const seed of seeds ?? []) chain.add(seed);
    }
    return undefined;
  }

  #retryLater({ now }: Turn, reason: string): void {
    this.#running = undefined;
    this.#reason = reason;
    this.dueAt = now + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, MAX_RETRY_MS);
  }
}

/** @param objection the result of `BootstrapPoll.answer`, if this peer has the bucket */
export function buildPollReply(
  core: ReplicaCore,
  query: BootstrapQuery,
  objection: string | undefined,
): BootstrapReply {
  const { bucket } = query;
  const neighbours = activeLinks(core).flatMap(({ hello }) => hello?.peer ?? []);
  const seeds = new Set(listSeedPeers(core));
  const knownHolders = new Set(query.holders);
  const holders = core.placement.listCopies(bucket).map(({ peer }) => peer);
  return {
    type: 'bootstrapReply',
    to: query.sender,
    query: query.n,
    peer: core.self.peer,
    bucket,
    objection: objection ?? null,
    neighbours,
    seeds: neighbours.filter((peer) => seeds.has(peer)),
    unmetSeed: checkSeedsKnown(core) ?? null,
    holders: holders.filter((peer) => !knownHolders.has(peer)),
  };
}

const describeRival = (name: string): string => `${name} is about to bootstrap the bucket with other voters`;

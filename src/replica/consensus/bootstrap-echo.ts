import QuickLRU from 'quick-lru';
import type { BucketName, PeerId } from '../../model/base/ids.js';
import { MAX_BUCKETS, MAX_MEMBERS } from '../../protocol/limits.js';
import { canPush, type Link } from '../../protocol/link-state.js';
import type { BootstrapQuery, BootstrapReply, BootstrapPollResult } from '../../protocol/messages.js';
import { trySpend } from '../core/rate-limits.js';
import { activeLinks, type ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { checkSeedsKnown, listSeedPeers } from './bootstrap-checks.js';

/** A poll visits a peer at most twice, and all buckets may be polled at once. */
const MIN_KEPT_VISITS = 2 * MAX_BUCKETS;
/** After this many ids in replies, all visits are dropped, which bounds their memory. */
const MAX_RECEIVED_IDS = 2 ** 20;

type PollQuestion = Omit<BootstrapQuery, 'type' | 'request'>;
type PollCallback = (turn: Turn, result: BootstrapPollResult) => void;

/** A query that this peer has sent to its neighbours. It has ended if `awaited` is empty. */
interface PollVisit {
  readonly awaited: Set<Link>;
  readonly answered: Set<PeerId>;
  readonly holders: Set<PeerId>;
  readonly onResult: PollCallback;
}

const NOTHING_TO_ADD: BootstrapPollResult = { objection: null, answered: [], holders: [] };

/**
 * Carries a `BootstrapPoll` to every connected peer, also through peers without the bucket. A peer replies
 * once all of its other neighbours have replied (Chang, "Echo Algorithms", 1982). Unlike a status request,
 * a poll therefore knows when it is complete, even if the member records are outdated.
 *
 * Dropping a message or a visit is safe: the poll gets no result, and its candidate starts another.
 */
export class BootstrapEcho {
  readonly #core: ReplicaCore;
  readonly #answerLocally: (turn: Turn, query: BootstrapQuery) => string | undefined;
  /** Whether each recent poll has arrived along a chain of seeds. */
  readonly #seen = new QuickLRU<string, 'viaSeeds' | 'viaOthers'>({ maxSize: MIN_KEPT_VISITS });
  #visits = new QuickLRU<number, PollVisit>({ maxSize: MIN_KEPT_VISITS });
  #receivedIds = 0;
  #lastRound = 0;
  #lastRequest = 0;

  /** @param answerLocally Returns the objection of this peer's own copy of the bucket, if it has one. */
  constructor(core: ReplicaCore, answerLocally: (turn: Turn, query: BootstrapQuery) => string | undefined) {
    this.#core = core;
    this.#answerLocally = answerLocally;
  }

  /** Starts a poll. `onResult` runs at most once, and immediately if this peer has no neighbours. */
  start(turn: Turn, bucket: BucketName, onResult: PollCallback): void {
    const { peer: candidate, session } = this.#core.self;
    this.#lastRound++;
    this.#ask(turn, { bucket, candidate, session, round: this.#lastRound, viaSeeds: true }, onResult);
  }

  onQuery(turn: Turn, link: Link, query: BootstrapQuery): void {
    const { request, viaSeeds } = query;
    const reply: PollCallback = (later, result) =>
      trySend(later, link, { type: 'bootstrapReply', request, ...result });
    // A repeated query needs no result, because the reply to the first query carries it.
    if (!this.#recordVisit(query)) {
      reply(turn, NOTHING_TO_ADD);
      return;
    }
    let objection = this.#answerLocally(turn, query);
    // Only the candidate's seeds, their seeds and so on may make the candidate wait for an unreached seed.
    if (viaSeeds) objection ??= checkSeedsKnown(this.#core);
    if (objection === undefined) this.#ask(turn, query, reply, link);
    else reply(turn, { ...NOTHING_TO_ADD, objection });
  }

  /** Returns `false` if an earlier visit of the same poll has made all checks that this query asks for. */
  #recordVisit({ candidate, session, round, viaSeeds }: BootstrapQuery): boolean {
    if (candidate === this.#core.self.peer) return false;
    const poll = `${session} ${round}`;
    const earlierVisit = this.#seen.get(poll);
    // A visit along the seeds makes every check.
    if (earlierVisit === 'viaSeeds') return false;
    // Any other visit has left out only the check of the seeds.
    if (earlierVisit === 'viaOthers' && !viaSeeds) return false;
    const visit = viaSeeds ? 'viaSeeds' : 'viaOthers';
    this.#seen.set(poll, visit);
    return true;
  }

  #ask(turn: Turn, question: PollQuestion, onResult: PollCallback, from?: Link): void {
    const core = this.#core;
    const otherLinks = activeLinks(core).filter((link) => link !== from);
    const holders = core.placement.listCopies(question.bucket).map(({ peer }) => peer);
    const visit: PollVisit = {
      awaited: new Set(otherLinks),
      answered: new Set([core.self.peer]),
      holders: new Set(holders),
      onResult,
    };
    if (visit.awaited.size === 0) {
      endVisit(turn, visit, null);
      return;
    }
    const request = ++this.#lastRequest;
    this.#visits.set(request, visit);
    const seeds = question.viaSeeds ? listSeedPeers(core) : [];
    for (const link of visit.awaited) {
      const viaSeeds = seeds.some((seed) => seed === link.hello?.peer);
      trySend(turn, link, { ...question, type: 'bootstrapQuery', request, viaSeeds });
    }
  }

  onReply(turn: Turn, link: Link, reply: BootstrapReply): void {
    const visit = this.#visits.get(reply.request);
    if (!visit?.awaited.has(link)) return;
    visit.awaited.delete(link);
    addPeers(visit.answered, reply.answered);
    addPeers(visit.holders, reply.holders);
    if (reply.objection !== null || visit.awaited.size === 0) endVisit(turn, visit, reply.objection);
    this.#receivedIds += reply.answered.length + reply.holders.length;
    if (this.#receivedIds <= MAX_RECEIVED_IDS) return;
    this.#receivedIds = 0;
    this.#visits = new QuickLRU({ maxSize: MIN_KEPT_VISITS });
  }

  onLinkDown(turn: Turn, link: Link): void {
    for (const visit of this.#visits.values()) {
      if (visit.awaited.has(link)) {
        endVisit(turn, visit, `${link.hello?.name} disconnected before it confirmed that the bucket is new`);
      }
    }
  }
}

function addPeers(set: Set<PeerId>, peers: readonly PeerId[]): void {
  for (const peer of peers) {
    if (set.size < MAX_MEMBERS) set.add(peer);
  }
}

function endVisit(turn: Turn, visit: PollVisit, objection: string | null): void {
  const { awaited, answered, holders } = visit;
  const result = { objection, answered: [...answered], holders: [...holders] };
  for (const set of [awaited, answered, holders]) set.clear();
  visit.onResult(turn, result);
}

function trySend(turn: Turn, link: Link, message: BootstrapQuery | BootstrapReply): void {
  if (link.closing || !canPush(link)) return;
  if (trySpend(link.quotas.relayed, turn.now, 1)) turn.send(link, message);
}

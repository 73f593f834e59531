import { Buffer } from 'node:buffer';
import QuickLRU from 'quick-lru';
import { TokenBucket } from '../../model/base/token-bucket.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { LinkId, PeerSessionId } from '../../model/base/ids.js';
import { encodeMessage } from '../../protocol/codec.js';
import { MAX_HOPS, MAX_MEMBERS, MAX_SUMMARY_BYTES } from '../../protocol/limits.js';
import { type Link, tryAdmitControl } from '../../protocol/link-state.js';
import type { StatusResponse, StatusRequest } from '../../protocol/messages.js';
import { gossipLinks, type ReplicaCore } from '../core/replica-core.js';
import type { MessageHandlers, InputHandlers, Component } from '../core/component.js';
import { trySpend } from '../core/rate-limits.js';
import type { Turn } from '../core/turn.js';

/**
 * Limits new status requests per link, because clients cause them and each one makes every peer build a
 * summary. The rate is sufficient even if every peer of a cluster is monitored.
 */
const REQUEST_RATE = { burst: 200, perMs: 0.1 };

/**
 * Floods a status request to all peers. Each response travels back along the path on which the request first
 * arrived (Chang, "Echo Algorithms", 1982). A permanent tree would be cheaper, but one unresponsive peer
 * would then hide its whole subtree. The replica does not interpret the responses.
 */
export class ScatterGather implements Component {
  readonly name = 'scatter-gather';
  readonly #core: ReplicaCore;
  /** For each requester, the number of its latest request and the link on which that request arrived. */
  readonly #requesters = new QuickLRU<PeerSessionId, { readonly round: number; readonly from: LinkId }>({
    maxSize: MAX_MEMBERS,
  });
  readonly #budgets = new WeakMap<Link, TokenBucket>();

  readonly handlers: MessageHandlers = {
    statusRequest: (turn, link, request) => this.#onQuery(turn, link, request),
    statusResponse: (turn, _link, response) => {
      if (response.to === this.#core.self.session) turn.deliver(response);
      else this.#sendBack(turn, response);
    },
  };

  readonly inputs: InputHandlers = {
    statusRequest: (turn, { round, traced, checkupFor, maxClients }) =>
      this.#flood(turn, {
        type: 'statusRequest',
        sender: this.#core.self.session,
        round,
        hops: 1,
        traced,
        ...(checkupFor && { checkupFor }),
        ...(maxClients !== undefined && { maxClients }),
      }),
    statusResponse: (turn, { to, round, text }) => {
      if (Buffer.byteLength(text) <= MAX_SUMMARY_BYTES) {
        this.#sendBack(turn, { type: 'statusResponse', to, round, text });
      } else {
        turn.log(
          'warn',
          'summary-too-large',
          'cannot answer a status request: the summary of this peer is too large',
        );
      }
    },
  };

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  #onQuery(turn: Turn, link: Link, request: StatusRequest): void {
    const { sender, round, hops } = request;
    if (sender === this.#core.self.session) return;
    // The request, or a newer one, has already arrived on another path.
    const lastRound = this.#requesters.get(sender)?.round ?? 0;
    if (round <= lastRound) return;
    const budget = getOrCreate(this.#budgets, link, () => new TokenBucket(turn.now, REQUEST_RATE));
    if (!trySpend(budget, turn.now, 1)) return;
    this.#requesters.set(sender, { round, from: link.id });
    turn.deliver(request);
    if (hops < MAX_HOPS) this.#flood(turn, { ...request, hops: hops + 1 }, link);
  }

  #flood(turn: Turn, request: StatusRequest, from?: Link): void {
    const bytes = encodeMessage(request);
    for (const link of gossipLinks(this.#core)) {
      if (link !== from) trySend(turn, link, bytes);
    }
  }

  #sendBack(turn: Turn, response: StatusResponse): void {
    const requester = this.#requesters.get(response.to);
    if (requester?.round !== response.round) return;
    const route = this.#core.links.get(requester.from);
    if (route) trySend(turn, route, encodeMessage(response));
  }
}

function trySend(turn: Turn, link: Link, bytes: Uint8Array): void {
  if (!trySpend(link.quotas.relayed, turn.now, 1)) return;
  if (tryAdmitControl(link, bytes.length)) turn.sendBytes(link, bytes);
}

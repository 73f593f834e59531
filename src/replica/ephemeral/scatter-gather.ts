import { Buffer } from 'node:buffer';
import { Allowance } from '../../model/base/token-bucket.js';
import { getOrMake } from '../../model/base/get-or-make.js';
import type { LinkId, SessionId } from '../../model/base/ids.js';
import { RecentMap } from '../../model/base/lru-map.js';
import { encodeMessage } from '../../protocol/codec.js';
import { MAX_HOPS, MAX_MEMBERS, MAX_SUMMARY_BYTES } from '../../protocol/limits.js';
import { hasPushRoom, type Link } from '../../protocol/link.js';
import type { StatusResponse, StatusRequest } from '../../protocol/messages.js';
import { activeLinks, type Core } from '../core/core.js';
import type { Handlers, Inputs, Part } from '../core/part.js';
import { spend } from '../core/quotas.js';
import type { Turn } from '../core/turn.js';

/** New status requests that are taken from one link: more than where somebody looks at each peer of a cluster. */
const REQUEST_RATE = { most: 200, perMs: 0.1 };

/**
 * Floods a question, and carries each answer back the way that it came first (Chang, "Echo Algorithms", 1982). A tree that is kept would cost less;
 * but one peer that hangs would silence all behind it, just when people look. What is answered is not the replica's business.
 */
export class ScatterGather implements Part {
  readonly name = 'scatter-gather';
  readonly #core: Core;
  /** The last round of each who has asked, and where it came from. */
  readonly #askers = new RecentMap<SessionId, { readonly round: number; readonly from: LinkId }>(MAX_MEMBERS);
  readonly #allowances = new WeakMap<Link, Allowance>();

  readonly handlers: Handlers = {
    statusRequest: (turn, link, request) => this.#asked(turn, link, request),
    statusResponse: (turn, _link, response) =>
      response.to === this.#core.self.session ? turn.deliver(response) : this.#sendBack(turn, response),
  };

  readonly inputs: Inputs = {
    statusRequest: (turn, { round, traced }) =>
      this.#flood(turn, { type: 'statusRequest', sender: this.#core.self.session, round, hops: 1, traced }),
    statusResponse: (turn, { to, round, text }) => {
      if (Buffer.byteLength(text) <= MAX_SUMMARY_BYTES)
        this.#sendBack(turn, { type: 'statusResponse', to, round, text });
      else
        turn.note('warn', 'summary-too-large', 'this peer has too many origins to answer a status request');
    },
  };

  constructor(core: Core) {
    this.#core = core;
  }

  #asked(turn: Turn, link: Link, request: StatusRequest): void {
    const { sender, round, hops } = request;
    if (sender === this.#core.self.session || round <= (this.#askers.get(sender)?.round ?? 0)) return;
    const allowance = getOrMake(this.#allowances, link, () => new Allowance(turn.now, REQUEST_RATE));
    if (!spend(allowance, turn.now, 1)) return;
    this.#askers.set(sender, { round, from: link.id });
    turn.deliver(request);
    if (hops < MAX_HOPS) this.#flood(turn, { ...request, hops: hops + 1 }, link);
  }

  #flood(turn: Turn, request: StatusRequest, from?: Link): void {
    const bytes = encodeMessage(request);
    for (const link of activeLinks(this.#core))
      if (link !== from && takes(link, turn)) turn.sendBytes(link, bytes);
  }

  #sendBack(turn: Turn, response: StatusResponse): void {
    const asker = this.#askers.get(response.to);
    const way = asker?.round === response.round ? this.#core.links.get(asker.from) : undefined;
    if (way && takes(way, turn)) turn.send(way, response);
  }
}

const takes = (link: Link, { now }: Turn): boolean => hasPushRoom(link) && spend(link.quotas.relayed, now, 1);

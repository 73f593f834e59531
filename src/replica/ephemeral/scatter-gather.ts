import { Buffer } from 'node:buffer';
import { Allowance } from '../../model/base/token-bucket.js';
import { getOrMake } from '../../model/base/get-or-make.js';
import type { LinkId, SessionId } from '../../model/base/ids.js';
import { RecentMap } from '../../model/base/lru-map.js';
import { encodeMessage } from '../../protocol/codec.js';
import { MAX_HOPS, MAX_MEMBERS, MAX_REPORT_BYTES } from '../../protocol/limits.js';
import { hasPushRoom, type Link } from '../../protocol/link.js';
import type { SurveyReport, SurveyRequest } from '../../protocol/messages.js';
import { activeLinks, type Core } from '../core/core.js';
import type { Handlers, Inputs, Part } from '../core/part.js';
import { spend } from '../core/quotas.js';
import type { Turn } from '../core/turn.js';

/** New surveys that are taken from one link: more than where somebody looks at each peer of a cluster. */
const SURVEYS = { most: 200, perMs: 0.1 };

/**
 * Floods a question, and carries each answer back the way that it came first (Chang, "Echo Algorithms", 1982). A tree that is kept would cost less;
 * but one peer that hangs would silence all behind it, just when people look. What is answered is not the replica's business.
 */
export class Surveys implements Part {
  readonly name = 'surveys';
  readonly #core: Core;
  /** The last round of each who has asked, and where it came from. */
  readonly #askers = new RecentMap<SessionId, { readonly round: number; readonly from: LinkId }>(MAX_MEMBERS);
  readonly #allowances = new WeakMap<Link, Allowance>();

  readonly handlers: Handlers = {
    survey: (turn, link, survey) => this.#asked(turn, link, survey),
    report: (turn, _link, report) =>
      report.to === this.#core.self.session ? turn.deliver(report) : this.#sendBack(turn, report),
  };

  readonly inputs: Inputs = {
    survey: (turn, { round, sought }) =>
      this.#flood(turn, { type: 'survey', sender: this.#core.self.session, round, hops: 1, sought }),
    report: (turn, { to, round, text }) => {
      if (Buffer.byteLength(text) <= MAX_REPORT_BYTES)
        this.#sendBack(turn, { type: 'report', to, round, text });
      else turn.note('warn', 'report-too-large', 'this peer has too many origins to answer a survey');
    },
  };

  constructor(core: Core) {
    this.#core = core;
  }

  #asked(turn: Turn, link: Link, survey: SurveyRequest): void {
    const { sender, round, hops } = survey;
    if (sender === this.#core.self.session || round <= (this.#askers.get(sender)?.round ?? 0)) return;
    const allowance = getOrMake(this.#allowances, link, () => new Allowance(turn.now, SURVEYS));
    if (!spend(allowance, turn.now, 1)) return;
    this.#askers.set(sender, { round, from: link.id });
    turn.deliver(survey);
    if (hops < MAX_HOPS) this.#flood(turn, { ...survey, hops: hops + 1 }, link);
  }

  #flood(turn: Turn, survey: SurveyRequest, from?: Link): void {
    const bytes = encodeMessage(survey);
    for (const link of activeLinks(this.#core))
      if (link !== from && takes(link, turn)) turn.sendBytes(link, bytes);
  }

  #sendBack(turn: Turn, report: SurveyReport): void {
    const asker = this.#askers.get(report.to);
    const way = asker?.round === report.round ? this.#core.links.get(asker.from) : undefined;
    if (way && takes(way, turn)) turn.send(way, report);
  }
}

const takes = (link: Link, { now }: Turn): boolean => hasPushRoom(link) && spend(link.quotas.relayed, now, 1);

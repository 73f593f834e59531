import { Buffer } from 'node:buffer';
import { Allowance } from '../../data/base/allowance.js';
import { getOrMake } from '../../data/base/get-or-make.js';
import type { Link } from '../../wire/link.js';
import { MAX_REPORT_BYTES } from '../../wire/limits.js';
import type { Core } from '../core.js';
import type { Handlers, Inputs, Part } from '../part.js';
import { spend } from '../quotas.js';
import type { Waves } from './waves.js';

/** Surveys that are answered and passed on, of those that come over one link: more than where somebody looks at each peer of a cluster. */
const SURVEYS = { most: 200, perMs: 0.1 };

/** Carries a question to all peers, and their answers back up the same tree. What they answer is not the replica's business. */
export class Surveys implements Part {
  readonly name = 'surveys';
  readonly handlers: Handlers;
  readonly inputs: Inputs;

  constructor(core: Core, waves: Waves) {
    const allowances = new WeakMap<Link, Allowance>();
    this.handlers = {
      survey: (turn, link, message) => {
        const allowance = getOrMake(allowances, link, () => new Allowance(turn.now, SURVEYS));
        if (!waves.isNews(turn, link, message) || !spend(allowance, turn.now, 1)) return;
        turn.deliver(message);
        waves.spread(turn, message, link);
      },
      report: (turn, _link, message) => {
        if (message.to === core.self.session) turn.deliver(message);
        else waves.sendBack(turn, message.to, message);
      },
    };
    this.inputs = {
      survey: (turn, { round, sought }) =>
        waves.spread(turn, { type: 'survey', ...waves.next(), round, sought }),
      report: (turn, { to, round, text }) => {
        if (Buffer.byteLength(text) <= MAX_REPORT_BYTES)
          waves.sendBack(turn, to, { type: 'report', to, round, text });
        else
          turn.note(
            'warn',
            'report-too-large',
            'this peer has too many buckets and origins to answer a survey',
          );
      },
    };
  }
}

import { setTimeout as wait } from 'node:timers/promises';
import type { NodeSummary } from '../../../src/contract/types/diagnostics.js';
import type { Fault, DemoTopology, DemoLink } from '../../../src/contract/types/demo-topology.js';
import { RumeurError } from '../../../src/model/base/errors.js';
import type { TracedWrite } from '../../../src/protocol/messages.js';
import { START_WITHIN_MS, type StewardCalls } from './calls.js';
import { joins, type Pair, type Plan, SEATS } from './topology.js';
import { Ward } from './managed-peer.js';
import type { Wires } from './faulty-transport.js';

const POLL_MS = 50;
/** A peer that was asked for its own end has so long to pass the answer on, milliseconds. */
const LAST_WORDS_MS = 100;
const WHOLE = { cut: false, delayMs: 0 };

/** Keeps the peers of a demo, and does to them what any of them is asked for, one move at a time. */
export class DemoSteward {
  readonly wards: readonly Ward[];
  #links: readonly DemoLink[];
  #faults: Promise<unknown> = Promise.resolve();
  #isOver = false;

  /** @param onDeserted no peer is left that could be asked to start another */
  constructor({ roles, pairs }: Plan, onDeserted: () => void) {
    this.#links = pairs.map((ends) => ({ ends, ...WHOLE }));
    this.wards = roles.map((role) => {
      const calls: StewardCalls = {
        injectFault: (fault) => this.#injectFault(fault, role.name),
        gather: (traced) => this.#gather(traced),
      };
      return new Ward(role, calls, () => {
        if (this.wards.every(({ state }) => state === 'stopped' || state === 'killed')) onDeserted();
      });
    });
  }

  /** Resolves when all are linked, and know a leader. @throws RumeurError why a peer cannot be opened, `TIMEOUT` */
  open(): Promise<void> {
    // A page that is still open from the last demo may ask for a move already.
    return (this.#faults = this.#open());
  }

  async #open(): Promise<void> {
    await Promise.all(this.wards.map((ward) => this.#start(ward)));
    const lateAt = performance.now() + START_WITHIN_MS;
    while (!this.#isOver && !(await this.#isReady())) {
      if (performance.now() > lateAt)
        throw new RumeurError('TIMEOUT', 'the peers have not linked up and elected a leader', {
          hint: 'try fewer peers, or with --data an empty folder',
        });
      await wait(POLL_MS);
    }
  }

  async #isReady(): Promise<boolean> {
    const all = (await this.#gather([])).reports.map((text) => (JSON.parse(text) as NodeSummary).status);
    const views = all.map(({ buckets }) => buckets[SEATS]?.leadership);
    const ends = all.flatMap(({ links }) => [...new Set(links.map(({ peer }) => peer))]);
    return (
      ends.length === 2 * this.#links.length &&
      views.some((view) => view?.role === 'leader') &&
      views.every((view) => view !== undefined && view.commitIndex > 0)
    );
  }

  async close(how: 'stopped' | 'killed'): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.wards.map((ward) => ward.end(how)));
  }

  get #scene(): DemoTopology {
    return { peers: this.wards.map(({ name, url, state }) => ({ name, url, state })), links: this.#links };
  }

  get #running(): Ward[] {
    return this.wards.filter(({ state }) => state === 'running');
  }

  async #gather(traced: readonly TracedWrite[]): ReturnType<StewardCalls['gather']> {
    const demo = this.#scene;
    const reports = await Promise.all(this.#running.map((ward) => ward.report(traced)));
    return { demo, reports: reports.filter((report) => report !== undefined) };
  }

  #injectFault(fault: Fault, asked: string): Promise<DemoTopology> {
    return new Promise((resolve, reject) => {
      const answer = (): void => resolve(this.#scene);
      this.#faults = this.#faults.then(() => this.#make(fault, asked, answer)).then(answer, reject);
    });
  }

  async #make(fault: Fault, asked: string, answerEarly: () => void): Promise<void> {
    if (this.#isOver) throw new RumeurError('PEER_UNREACHABLE', 'the demo is ending');
    if (fault.do === 'slow') return this.#rewire(fault.links, { delayMs: fault.delayMs });
    if (!('peer' in fault)) return this.#rewire(fault.links, fault.do === 'cut' ? { cut: true } : WHOLE);
    const ward = this.#wardOf(fault.peer);
    const isSoAlready = (fault.do === 'start') === (ward.state === 'running');
    if (isSoAlready) return;
    if (fault.do === 'start') return this.#start(ward);
    if (this.#running.length === 1)
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `${ward.name} is the last that runs: nobody could start it again`,
        {
          hint: 'start another one first, or end the demo with Ctrl-C',
        },
      );
    const state = fault.do === 'kill' ? 'killed' : 'stopped';
    if (ward.name === asked) {
      ward.state = state;
      answerEarly();
      await wait(LAST_WORDS_MS);
    }
    await ward.end(state);
  }

  #start(ward: Ward): Promise<void> {
    const urls = this.wards.map(({ url }) => url);
    return ward.start(urls, this.#wiresOf(ward));
  }

  async #rewire(pairs: readonly Pair[] | undefined, change: Partial<DemoLink>): Promise<void> {
    const meant = pairs?.map((pair) => this.#linkOf(pair)) ?? this.#links;
    this.#links = this.#links.map((link) => (meant.includes(link) ? { ...link, ...change } : link));
    await Promise.all(this.#running.map((ward) => ward.rewire(this.#wiresOf(ward))));
  }

  #wiresOf({ name }: Ward): Wires {
    const whole = this.#links.filter(({ ends, cut }) => !cut && ends.includes(name));
    return Object.fromEntries(
      whole.map(({ ends, delayMs }) => [this.#wardOf(otherOf(ends, name)).url, delayMs]),
    );
  }

  #wardOf(name: string): Ward {
    const ward = this.wards.find((one) => one.name === name);
    if (ward) return ward;
    throw new RumeurError('NOT_FOUND', `this demo has no peer ${JSON.stringify(name)}`, {
      hint: `it has ${this.wards.map((one) => one.name).join(', ')}`,
    });
  }

  #linkOf(pair: Pair): DemoLink {
    const [one, other] = [this.#wardOf(pair[0]).name, this.#wardOf(pair[1]).name];
    const own = this.#links.filter(({ ends }) => ends.includes(one));
    const link = own.find(({ ends }) => joins(ends, pair));
    if (link) return link;
    throw new RumeurError('NOT_FOUND', `there is no link between ${one} and ${other}`, {
      hint: `${one} is wired to ${own.map(({ ends }) => otherOf(ends, one)).join(', ') || 'nobody'}`,
    });
  }
}

const otherOf = ([one, other]: Pair, name: string): string => (one === name ? other : one);

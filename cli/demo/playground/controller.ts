import { setTimeout as wait } from 'node:timers/promises';
import type { Report } from '../../../src/services/diagnostics/report.js';
import type { Move, Scene, SceneLink } from '../../../src/contract/types/demo-topology.js';
import { RumeurError } from '../../../src/model/base/errors.js';
import type { Sought } from '../../../src/protocol/messages.js';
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
  #links: readonly SceneLink[];
  #moves: Promise<unknown> = Promise.resolve();
  #isOver = false;

  /** @param onDeserted no peer is left that could be asked to start another */
  constructor({ roles, pairs }: Plan, onDeserted: () => void) {
    this.#links = pairs.map((ends) => ({ ends, ...WHOLE }));
    this.wards = roles.map((role) => {
      const calls: StewardCalls = {
        play: (move) => this.#play(move, role.name),
        gather: (sought) => this.#gather(sought),
      };
      return new Ward(role, calls, () => {
        if (this.wards.every(({ state }) => state === 'stopped' || state === 'killed')) onDeserted();
      });
    });
  }

  /** Resolves when all are linked, and know a leader. @throws RumeurError why a peer cannot be opened, `TIMEOUT` */
  open(): Promise<void> {
    // A page that is still open from the last demo may ask for a move already.
    return (this.#moves = this.#open());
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
    const all = (await this.#gather([])).reports.map((text) => (JSON.parse(text) as Report).status);
    const views = all.map(({ buckets }) => buckets[SEATS]?.leadership);
    const ends = all.flatMap(({ links }) => [...new Set(links.map(({ peer }) => peer))]);
    return (
      ends.length === 2 * this.#links.length &&
      views.some((view) => view?.role === 'leader') &&
      views.every((view) => view !== undefined && view.decided > 0)
    );
  }

  async close(how: 'stopped' | 'killed'): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.wards.map((ward) => ward.end(how)));
  }

  get #scene(): Scene {
    return { peers: this.wards.map(({ name, url, state }) => ({ name, url, state })), links: this.#links };
  }

  get #running(): Ward[] {
    return this.wards.filter(({ state }) => state === 'running');
  }

  async #gather(sought: readonly Sought[]): ReturnType<StewardCalls['gather']> {
    const scene = this.#scene;
    const reports = await Promise.all(this.#running.map((ward) => ward.report(sought)));
    return { scene, reports: reports.filter((report) => report !== undefined) };
  }

  #play(move: Move, asked: string): Promise<Scene> {
    return new Promise((resolve, reject) => {
      const answer = (): void => resolve(this.#scene);
      this.#moves = this.#moves.then(() => this.#make(move, asked, answer)).then(answer, reject);
    });
  }

  async #make(move: Move, asked: string, answerEarly: () => void): Promise<void> {
    if (this.#isOver) throw new RumeurError('PEER_UNREACHABLE', 'the demo is ending');
    if (move.do === 'slow') return this.#rewire(move.links, { delayMs: move.delayMs });
    if (!('peer' in move)) return this.#rewire(move.links, move.do === 'cut' ? { cut: true } : WHOLE);
    const ward = this.#wardOf(move.peer);
    const isSoAlready = (move.do === 'start') === (ward.state === 'running');
    if (isSoAlready) return;
    if (move.do === 'start') return this.#start(ward);
    if (this.#running.length === 1)
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `${ward.name} is the last that runs: nobody could start it again`,
        {
          hint: 'start another one first, or end the demo with Ctrl-C',
        },
      );
    const state = move.do === 'kill' ? 'killed' : 'stopped';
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

  async #rewire(pairs: readonly Pair[] | undefined, change: Partial<SceneLink>): Promise<void> {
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

  #linkOf(pair: Pair): SceneLink {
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

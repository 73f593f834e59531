import { setTimeout as sleep } from 'node:timers/promises';
import { RumeurError } from '../../data/base/errors.js';
import { MAX_MEMBERS } from '../../wire/limits.js';
import type { Sought } from '../../wire/messages.js';
import { hear, type Heard } from './heard.js';
import type { Recorder } from './recorder.js';
import { type Expected, Roll } from './roll.js';
import { idOf, Sample } from './sample.js';
import type { Scene } from './scene.js';
import type { Steward } from './steward.js';
import { Trail } from './trail.js';
import type { Survey, Trace, WriteName } from './types.js';

/** Who has not answered by then is silent, milliseconds. */
const ANSWER_MS = 1_000;
/** Rounds begin at least so far apart, and in a large cluster so far for each peer, milliseconds. */
const [APART_MS, APART_MS_A_PEER] = [100, 20];
/** Writes that callers may have traced in one round, beside the sample. */
const MOST_TRACED = 32;
/** Of all reports of a round together, in characters. */
const MOST_HEARD = 2 ** 25;

/** What a surveyor needs of its peer. */
export interface Base {
  readonly steward: Steward | undefined;
  readonly recorder: Recorder;
  /** Milliseconds since 1970. */
  clock(): number;
  report(sought: readonly Sought[]): string;
  /** Asks all others, over the links. */
  ask(round: number, sought: readonly Sought[]): void;
  expected(): Expected[];
}

/** Asks all peers how they are. However many call, there is one round at a time, and each gets one that began after his call. */
export class Surveyor {
  readonly #base: Base;
  readonly #roll = new Roll();
  readonly #sample = new Sample();
  #round = 0;
  #listen: ((text: string) => void) | undefined;
  /** The round that has not begun yet, and what callers want traced in it. */
  #next: Promise<Survey> | undefined;
  #traced = new Map<string, Trail>();
  #last: Promise<unknown> = Promise.resolve();
  #readyAt = 0;

  constructor(base: Base) {
    this.#base = base;
  }

  survey(): Promise<Survey> {
    if (this.#next) return this.#next;
    this.#next = this.#last.then(() => this.#run());
    // Its own callers are told.
    this.#last = this.#next.catch(() => undefined);
    return this.#next;
  }

  /** @throws RumeurError `OVERLOADED` */
  async trace(name: WriteName): Promise<Trace> {
    const id = idOf(name);
    if (!this.#traced.has(id) && this.#traced.size >= MOST_TRACED)
      throw new RumeurError('OVERLOADED', `${MOST_TRACED} writes are being traced`, {
        hint: 'try again in a moment',
      });
    const trail =
      this.#traced.get(id) ?? this.#sample.trails.find((one) => idOf(one.name) === id) ?? new Trail(name);
    this.#traced.set(id, trail);
    await this.survey();
    return trail.trace;
  }

  /** One that comes too late is left aside. */
  reported(round: number, text: string): void {
    if (round === this.#round) this.#listen?.(text);
  }

  async #run(): Promise<Survey> {
    await sleep(Math.max(0, this.#readyAt - performance.now()));
    const trails = [...new Set([...this.#traced.values(), ...this.#sample.trails])];
    [this.#next, this.#traced] = [undefined, new Map<string, Trail>()];
    const begunAt = performance.now();
    const { heard, scene } = await this.#gather(trails.map(({ sought }) => sought));
    this.#readyAt = begunAt + Math.max(APART_MS, APART_MS_A_PEER * heard.length);
    for (const [place, trail] of trails.entries()) trail.follow(heard, place);
    const cast = scene?.peers.map(({ name, url }) => ({ id: url, name, url, goneMs: 0 })) ?? [];
    const peers = this.#roll.call(heard, [...this.#base.expected(), ...cast], begunAt);
    const { recorder } = this.#base;
    recorder.surveyed(peers, this.#sample.renew(heard));
    return {
      self: (heard[0] as Heard).id,
      peers,
      writes: this.#sample.latest.map(({ reach }) => reach),
      writesPerSecond: recorder.writesPerSecond,
      ...(scene && { scene }),
    };
  }

  /** Our own report comes first. */
  async #gather(sought: readonly Sought[]): Promise<{ heard: Heard[]; scene: Scene | undefined }> {
    const base = this.#base;
    const harvest = new Harvest(() => base.clock());
    harvest.add(base.report(sought));
    const gathered = await base.steward?.gather(sought);
    if (gathered) for (const text of gathered.reports) harvest.add(text);
    else await this.#askAll(harvest, sought);
    return { heard: [...harvest.heard.values()], scene: gathered?.scene };
  }

  async #askAll(harvest: Harvest, sought: readonly Sought[]): Promise<void> {
    if (harvest.isComplete) return;
    this.#base.ask(++this.#round, sought);
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, ANSWER_MS);
      this.#listen = (text) => {
        harvest.add(text);
        if (harvest.isComplete) resolve();
      };
    });
    clearTimeout(timer);
    this.#listen = undefined;
  }
}

/** The reports of one round. It is complete when no link leads to somebody who has not answered: nobody waits for a peer that is down. */
class Harvest {
  readonly heard = new Map<string, Heard>();
  readonly #awaited = new Set<string>();
  readonly #clock: () => number;
  readonly #askedAt: number;
  #size = 0;

  constructor(clock: () => number) {
    this.#clock = clock;
    this.#askedAt = clock();
  }

  get isComplete(): boolean {
    return this.#awaited.size === 0;
  }

  /** Who sends what is no report has not answered. */
  add(text: string): void {
    if ((this.#size += text.length) > MOST_HEARD || this.heard.size >= MAX_MEMBERS) return;
    const one = hear(text, this.#askedAt, this.#clock());
    if (!one || this.heard.has(one.id)) return;
    this.heard.set(one.id, one);
    this.#awaited.delete(one.id);
    for (const { peer } of one.status.links) if (!this.heard.has(peer)) this.#awaited.add(peer);
  }
}

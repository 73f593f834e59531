import { setTimeout as sleep } from 'node:timers/promises';
import { RumeurError } from '../../model/base/errors.js';
import type { TracedWrite } from '../../protocol/messages.js';
import { Harvest } from './response-collector.js';
import type { Heard } from './peer-response.js';
import { knock } from './direct-probe.js';
import type { Recorder } from './metrics-recorder.js';
import type { NodeSummary } from './report.js';
import { type Expected, missing, Roll } from './lag-table.js';
import { idOf, Sample } from './trace-sampler.js';
import type { DemoTopology } from '../../contract/types/demo-topology.js';
import type { Steward } from './fault-injector.js';
import { Trail } from './trace-builder.js';
import type { ClusterStatus, Trace, WriteId } from '../../contract/types/diagnostics.js';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.js';

/** A round is over when no report has come for so long, and at the latest, milliseconds. */
const [QUIET_MS, LONGEST_MS] = [1_000, 3_000];
/** Rounds begin at least so far apart, and in a large cluster so far for each peer, milliseconds. */
const [APART_MS, APART_MS_A_PEER] = [100, 20];
/** Writes that callers may have traced in one round, beside the sample. */
const MOST_TRACED = 32;
/** Peers that are called at their addresses in one round, as no link leads to them. */
const MOST_KNOCKED = 16;

interface Gathered {
  /** Our own report first. */
  readonly heard: readonly Heard[];
  readonly expected: readonly Expected[];
  readonly demo?: DemoTopology;
}

/** What a surveyor needs of its peer. */
export interface Base {
  readonly steward: Steward | undefined;
  readonly secureChannels?: SecureChannelProvider | undefined;
  readonly recorder: Recorder;
  /** Milliseconds since 1970. */
  clock(): number;
  report(traced: readonly TracedWrite[]): NodeSummary;
  /** Asks all others, over the links. */
  ask(round: number, traced: readonly TracedWrite[]): void;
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
  #next: Promise<ClusterStatus> | undefined;
  #traced = new Map<string, Trail>();
  #last: Promise<unknown> = Promise.resolve();
  #readyAt = 0;

  constructor(base: Base) {
    this.#base = base;
  }

  clusterStatus(): Promise<ClusterStatus> {
    if (this.#next) return this.#next;
    this.#next = this.#last.then(() => this.#run());
    // Its own callers are told.
    this.#last = this.#next.catch(() => undefined);
    return this.#next;
  }

  /** @throws RumeurError `OVERLOADED` */
  async trace(name: WriteId): Promise<Trace> {
    const id = idOf(name);
    if (!this.#traced.has(id) && this.#traced.size >= MOST_TRACED)
      throw new RumeurError('OVERLOADED', `${MOST_TRACED} writes are being traced`, {
        hint: 'try again in a moment',
      });
    const trail =
      this.#traced.get(id) ?? this.#sample.trails.find((one) => idOf(one.name) === id) ?? new Trail(name);
    this.#traced.set(id, trail);
    await this.clusterStatus();
    return trail.trace;
  }

  /** One that comes too late is left aside. */
  reported(round: number, text: string): void {
    if (round === this.#round) this.#listen?.(text);
  }

  async #run(): Promise<ClusterStatus> {
    await sleep(Math.max(0, this.#readyAt - performance.now()));
    const trails = [...new Set([...this.#traced.values(), ...this.#sample.trails])];
    [this.#next, this.#traced] = [undefined, new Map<string, Trail>()];
    const begunAt = performance.now();
    const { heard, expected, demo } = await this.#gather(trails.map(({ traced }) => traced));
    this.#readyAt = begunAt + Math.max(APART_MS, APART_MS_A_PEER * heard.length);
    for (const [place, trail] of trails.entries()) trail.follow(heard, place);
    const peers = this.#roll.call(heard, expected, begunAt);
    const { recorder } = this.#base;
    recorder.surveyed(peers, this.#sample.renew(heard, this.#base.clock()));
    return {
      self: (heard[0] as Heard).id,
      peers,
      writes: this.#sample.latest.map(({ reach }) => reach),
      writesPerSecond: recorder.writesPerSecond,
      ...(demo && { demo }),
    };
  }

  async #gather(traced: readonly TracedWrite[]): Promise<Gathered> {
    const base = this.#base;
    const harvest = new Harvest(base.report(traced), () => base.clock());
    if (base.steward) {
      const { demo, reports } = await base.steward.gather(traced);
      for (const text of reports) harvest.add(text);
      const cast = demo.peers.map(({ name, url }) => ({ id: url, name, url, goneMs: 0 }));
      return { heard: harvest.heard, expected: [...base.expected(), ...cast], demo };
    }
    await this.#askAll(harvest, traced);
    // Hearsay is named, and not called.
    const hearsay = harvest.heard.flatMap(({ unreachable }) =>
      unreachable.map((peer) => ({ ...peer, goneMs: 0 })),
    );
    const calls = missing(harvest.heard, base.expected()).map(async (peer, i): Promise<Expected[]> => {
      if (peer.url === null || i >= MOST_KNOCKED) return [peer];
      const knocked = await knock(peer.url, this.#base.secureChannels);
      if ('lastError' in knocked) return [{ ...peer, ...knocked }];
      return harvest.add(knocked.text)
        ? []
        : [{ ...peer, lastError: 'it answers, but not as a peer of this cluster' }];
    });
    const expected = [...(await Promise.all(calls)).flat(), ...hearsay];
    const unnamed = harvest.awaited.map((id) => ({ id, name: null, url: null, goneMs: 0 }));
    return { heard: harvest.heard, expected: [...expected, ...unnamed] };
  }

  async #askAll(harvest: Harvest, traced: readonly TracedWrite[]): Promise<void> {
    if (harvest.isComplete) return;
    this.#base.ask(++this.#round, traced);
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      // Counted in steps: while this process stands still, the others are not silent.
      let [waited, until] = [0, QUIET_MS];
      timer = setInterval(() => (waited += APART_MS) >= until && resolve(), APART_MS);
      this.#listen = (text) => {
        if (harvest.add(text)) until = Math.min(waited + QUIET_MS, LONGEST_MS);
        if (harvest.isComplete) resolve();
      };
    });
    clearInterval(timer);
    this.#listen = undefined;
  }
}

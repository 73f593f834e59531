import type { Delays, HistoryPoint, RecentHistory, SurveyedPeer } from '../../contract/types/diagnostics.js';

export const EVERY_MS = 2_000;
const POINTS = 300;
/** Peers that one point or report names as behind, and as away. */
export const MOST_NAMED = 16;
/** A write that takes less is on its way, and nobody is behind for it, milliseconds. */
export const BEHIND_MS = 1_000;

type Troubles = Pick<HistoryPoint, 'behind' | 'away'>;

/** How a peer is at the end of a point. */
export interface Reading extends Troubles, Pick<HistoryPoint, 'at' | 'links' | 'memoryBytes' | 'diskBytes'> {
  /** Counted since some moment: writes that have come, and those of them that were here already. */
  readonly received: number;
  readonly duplicates: number;
}

/** The last ten minutes of a peer, in room that does not grow. */
export class Recorder {
  readonly #ring: { readonly point: HistoryPoint; readonly untilAll: readonly number[] }[] = [];
  #writes = 0;
  #untilHere: number[] = [];
  #untilAll: number[] = [];
  #surveyed: Troubles | undefined;
  #before: { readonly now: number; readonly received: number; readonly duplicates: number };

  /** @param now on the monotonic clock */
  constructor(now: number) {
    this.#before = { now, received: 0, duplicates: 0 };
  }

  get writesPerSecond(): number {
    return this.#ring.at(-1)?.point.writesPerSecond ?? 0;
  }

  /** @param delayMs from its writer, of the few that are timed */
  changed(delayMs: number | undefined): void {
    this.#writes++;
    if (delayMs !== undefined) this.#untilHere.push(delayMs);
  }

  /** A survey knows more than this peer alone. @param delays of writes that have reached everybody */
  surveyed(peers: readonly SurveyedPeer[], delays: readonly number[]): void {
    this.#untilAll.push(...delays);
    const behind = peers
      .filter(({ behindMs }) => behindMs >= BEHIND_MS)
      .map(({ name, lacks }) => [name, Object.values(lacks).reduce((sum, count) => sum + count, 0)] as const);
    this.#surveyed = {
      behind: { ...this.#surveyed?.behind, ...Object.fromEntries(behind) },
      away: peers.filter(({ status }) => !status).map(({ name }) => name),
    };
  }

  /** Ends a point. */
  close({ received, duplicates, ...reading }: Reading, now: number): void {
    const before = this.#before;
    const { behind, away } = this.#surveyed ?? reading;
    const came = received - before.received;
    const news = came - (duplicates - before.duplicates);
    const point = {
      ...reading,
      writesPerSecond: rounded((1000 * this.#writes) / Math.max(1, now - before.now)),
      untilHere: delaysOf(this.#untilHere),
      untilAll: delaysOf(this.#untilAll),
      // Counters begin anew with each life of the store.
      copies: news > 0 && came >= news ? rounded(came / news) : null,
      behind: Object.fromEntries(Object.entries(behind).slice(0, MOST_NAMED)),
      away: away.slice(0, MOST_NAMED),
    };
    if (this.#ring.push({ point, untilAll: this.#untilAll }) > POINTS) this.#ring.shift();
    [this.#writes, this.#untilHere, this.#untilAll, this.#surveyed] = [0, [], [], undefined];
    this.#before = { now, received, duplicates };
  }

  read(): RecentHistory {
    const untilAll = delaysOf(this.#ring.flatMap((one) => one.untilAll));
    return { everyMs: EVERY_MS, points: this.#ring.map(({ point }) => point), untilAll };
  }
}

const rounded = (number: number): number => Math.round(100 * number) / 100;

function delaysOf(times: readonly number[]): Delays | null {
  if (times.length === 0) return null;
  const sorted = Float64Array.from(times).sort();
  const within = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1] as number;
  return { count: sorted.length, p50Ms: within(0.5), p99Ms: within(0.99) };
}

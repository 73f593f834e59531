/* The console's first page holds this file: it imports nothing, so that the core stays in the worker. */

/** One write in one network. Whole numbers, within `BOUNDS`. */
export interface BroadcastScenario {
  readonly peers: number;
  /** Of each peer, on average; fewer than there are peers. */
  readonly links: number;
  /** Of 100: how many messages of the broadcast vanish, from the write on. */
  readonly loss: number;
  /** How long the network is cut in two from the write on, seconds. */
  readonly cut: number;
  readonly seed: number;
}

export const DEFAULT_SCENARIO: BroadcastScenario = { peers: 24, links: 4, loss: 0, cut: 0, seed: 1 };

export const SCENARIO_LIMITS: Readonly<
  Record<keyof BroadcastScenario, readonly [least: number, most: number]>
> = {
  peers: [2, 100],
  links: [2, 8],
  loss: [0, 90],
  cut: [0, 60],
  seed: [0, 99_999],
};

/** The nearest scenario to what somebody has typed; what is no number is as usual. */
export function parseScenario(texts: Readonly<Record<string, string | undefined>>): BroadcastScenario {
  const read = (name: keyof BroadcastScenario): number => {
    const [least, most] = SCENARIO_LIMITS[name];
    const given = Math.round(parseFloat(texts[name] ?? ''));
    return Number.isNaN(given) ? DEFAULT_SCENARIO[name] : Math.min(most, Math.max(least, given));
  };
  const peers = read('peers');
  const links = Math.min(read('links'), peers - 1);
  return { peers, links, loss: read('loss'), cut: read('cut'), seed: read('seed') };
}

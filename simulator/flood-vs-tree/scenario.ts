/*
 * This file must not import anything. It is part of the console's main bundle, and an import could pull in
 * the replica code, which belongs only in the worker.
 */

/**
 * The network conditions under which one write is broadcast. All fields are integers within
 * `SCENARIO_LIMITS`.
 */
export interface BroadcastScenario {
  readonly peers: number;
  /** Mean number of links per peer; less than `peers`. */
  readonly links: number;
  /** The percentage of broadcast messages that are lost. Loss begins when the write is made. */
  readonly loss: number;
  /** The duration of the partition, in seconds. The partition starts when the write is made. */
  readonly cut: number;
  readonly seed: number;
}

export const DEFAULT_SCENARIO: BroadcastScenario = { peers: 24, links: 4, loss: 0, cut: 0, seed: 1 };

export const SCENARIO_LIMITS: Readonly<Record<keyof BroadcastScenario, readonly [min: number, max: number]>> =
  {
    peers: [2, 100],
    links: [2, 8],
    loss: [0, 90],
    cut: [0, 60],
    seed: [0, 99_999],
  };

/** Parses user input. Clamps each value to its limits and uses the default for non-numeric text. */
export function parseScenario(texts: Readonly<Record<string, string | undefined>>): BroadcastScenario {
  const read = (name: keyof BroadcastScenario): number => {
    const [min, max] = SCENARIO_LIMITS[name];
    const parsed = Math.round(parseFloat(texts[name] ?? ''));
    if (Number.isNaN(parsed)) return DEFAULT_SCENARIO[name];
    return Math.min(max, Math.max(min, parsed));
  };
  const peers = read('peers');
  const links = Math.min(read('links'), peers - 1);
  return { peers, links, loss: read('loss'), cut: read('cut'), seed: read('seed') };
}

/** Over a slower link no handshake would end in time, milliseconds. */
export const MAX_DELAY_MS = 2000;

/** A process of a demo. */
export interface DemoPeer {
  readonly name: string;
  readonly url: string;
  /** `stopped` in order, or `killed`: by `kill -9`, or by whatever else has ended it. */
  readonly state: 'starting' | 'running' | 'stopped' | 'killed';
}

/** Two peers of a demo that may be linked; no others can. */
export interface DemoLink {
  /** Their names. */
  readonly ends: readonly [string, string];
  readonly cut: boolean;
  /** What each message takes longer, either way. */
  readonly delayMs: number;
}

/** What has been done to a demo. */
export interface DemoTopology {
  readonly peers: readonly DemoPeer[];
  readonly links: readonly DemoLink[];
}

/** What can be done to a demo. Peers go by their names; without `links`, all are meant. To heal ends both cut and delay. */
export type Fault =
  | { readonly do: 'cut' | 'heal'; readonly links?: readonly DemoLink['ends'][] }
  | { readonly do: 'slow'; readonly links?: readonly DemoLink['ends'][]; readonly delayMs: number }
  | { readonly do: 'stop' | 'kill' | 'start'; readonly peer: string };

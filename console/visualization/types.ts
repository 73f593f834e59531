import type { HealthState } from '../base/health-state.js';

/* What is drawn, whether it was measured or simulated. */

export interface MapPeer {
  readonly id: string;
  readonly name: string;
  readonly state: HealthState;
  /** A few words below its name. */
  readonly note?: string | undefined;
}

export interface MapLink {
  /** Ids. */
  readonly ends: readonly [string, string];
  /** `gone`: one of its ends is. */
  readonly state: 'up' | 'slow' | 'cut' | 'gone';
  readonly title?: string;
}

/** Times are milliseconds since the write. */
export interface MapArrival {
  readonly peer: string;
  /** `null` at the writer, and where that is not known. */
  readonly from: string | null;
  readonly hops: number | null;
  /** `null`: it has the write, since nobody knows when. */
  readonly ms: number | null;
  /** When it left. Default: when its sender had it. */
  readonly sentMs?: number;
  /** It was not pushed, but fetched. */
  readonly isLate?: boolean;
}

export type Point = readonly [x: number, y: number];

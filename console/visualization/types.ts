import type { HealthState } from '../../src/reporting/health/health-state.ts';

/* The input of the map and the timeline, for both measured and simulated data. */

export interface MapPeer {
  readonly id: string;
  readonly name: string;
  readonly state: HealthState;
  /** A short label below the name. */
  readonly note?: string | undefined;
  /** Why the selected write has no arrival at this peer, if the peer does not wait for it. */
  readonly absence?: string | undefined;
}

export interface MapLink {
  /** Peer ids. */
  readonly ends: readonly [string, string];
  /** The state of the link. `gone` means that the peer at one end is down. */
  readonly state: 'up' | 'slow' | 'cut' | 'gone';
  readonly title?: string;
}

/** The arrival of a write at one peer. Times are in milliseconds since the write. */
export interface MapArrival {
  readonly peer: string;
  /** The peer that sent the write. It is `null` for the writer itself, or if the sender is unknown. */
  readonly from: string | null;
  readonly hops: number | null;
  /** `null` if the peer has the write but the arrival time is unknown. */
  readonly ms: number | null;
  /**
   * When the sender forwarded the write. Defaults to the time at which the sender itself received the write.
   */
  readonly sentMs?: number;
  /**
   * True if the peer had to request the write, and false if the write arrived in an unsolicited push message.
   */
  readonly isLate?: boolean;
}

export type Point = readonly [x: number, y: number];

import type { PeerReport } from '../../contract/types/peer-report.ts';
import {
  buildPeerReport,
  type Permissions,
  type Reach,
  summarizeReach,
} from '../../reporting/snapshot/build-peer-report.ts';
import type { StatusSnapshot } from '../../reporting/snapshot/status-snapshot.ts';

/** How long probes without a list of peers reuse one `Reach`. Its cost grows with the number of peers. */
const REACH_TTL_MS = 100;

/** Answers the probes of library clients. */
export class PeerReporter {
  readonly #takeSnapshot: () => StatusSnapshot;
  #cached: { readonly reach: Reach; readonly until: number } | undefined;

  constructor(takeSnapshot: () => StatusSnapshot) {
    this.#takeSnapshot = takeSnapshot;
  }

  report(auth: Permissions, listsPeers: boolean): PeerReport {
    const snapshot = this.#takeSnapshot();
    const clockMs = performance.now();
    if (!this.#cached || listsPeers || clockMs > this.#cached.until) {
      this.#cached = { reach: summarizeReach(snapshot, Math.random()), until: clockMs + REACH_TTL_MS };
    }
    return buildPeerReport(snapshot, this.#cached.reach, { auth, listsPeers, clockMs });
  }
}

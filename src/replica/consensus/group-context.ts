import type { PeerId } from '../../model/base/ids.js';
import type { Core } from '../core/core.js';
import type { Company } from './group-peers.js';
import type { Ledger } from './raft-log.js';

/** How a bucket with a leader is configured: docs/CONFIG.md tells what each does. */
export interface LeaderOptions {
  /** Canonical urls of those who found it. */
  readonly founders: readonly string[];
  /** Whether the config names them as voters; else they are its peers, and this one is among them. */
  readonly areNamed: boolean;
  readonly forward: boolean;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

/** What all roles in one bucket share. */
export interface Hall {
  readonly core: Core;
  readonly options: LeaderOptions;
  readonly ledger: Ledger;
  readonly company: Company;
  /** Returns whether a peer has stopped responding. Only health reports use it. */
  readonly isSuspect: (peer: PeerId) => boolean;
}

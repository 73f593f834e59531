import type { PeerId } from '../../model/base/ids.js';
import type { ReplicaCore } from '../core/core.js';
import type { GroupPeers } from './group-peers.js';
import type { RaftLog } from './raft-log.js';

/** How a bucket with a leader is configured: docs/CONFIG.md tells what each does. */
export interface ConsensusOptions {
  /** Canonical urls of those who found it. */
  readonly initialVoters: readonly string[];
  /** Whether the config names them as voters; else they are its peers, and this one is among them. */
  readonly hasExplicitVoters: boolean;
  readonly forward: boolean;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

/** What all roles in one bucket share. */
export interface GroupContext {
  readonly core: ReplicaCore;
  readonly options: ConsensusOptions;
  readonly log: RaftLog;
  readonly peers: GroupPeers;
  /** Returns whether a peer has stopped responding. Only health reports use it. */
  readonly isSuspect: (peer: PeerId) => boolean;
}

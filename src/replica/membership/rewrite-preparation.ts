import { type Component, type InputHandlers, withReply } from '../core/component.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** The part of a Raft log that this component needs. */
export interface TrimmableLog {
  discardCommitted(turn: Turn): void;
}

/**
 * Removes the keys and values that the store keeps beside its entries, so that the next rewrite of the log does
 * not copy them. See "Compaction on request" in docs/internals/storage.md.
 */
export class RewritePreparation implements Component {
  readonly name = 'membership';
  readonly inputs: InputHandlers;

  constructor(core: ReplicaCore, listRaftLogs: () => Iterable<TrimmableLog>) {
    this.inputs = {
      prepareRewrite: withReply((turn) => {
        for (const bucket of core.buckets.values()) {
          if (bucket.removals.storedSize > 0) turn.editRemovals(bucket).keepOnlyInMemory();
        }
        for (const log of listRaftLogs()) log.discardCommitted(turn);
      }),
    };
  }
}

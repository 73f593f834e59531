import type { TracedWrite } from '../../protocol/messages.ts';
import type { Fault } from '../../contract/demo-fault.ts';
import type { DemoTopology } from '../../contract/schemas/diagnostics.ts';

/**
 * Injects faults into the peers of a demo cluster. It can only be supplied in code, by the program that opens
 * the peer. No config setting enables it.
 */
export interface FaultInjector {
  /** The urls of all demo peers. A console may connect to any of them. */
  readonly urls: readonly string[];
  /**
   * Resolves when the fault is in effect.
   * @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID`
   */
  injectFault(fault: Fault): Promise<DemoTopology>;
  /** A coordinator calls this once its decision to commit is logged, before it informs the other buckets. */
  afterDecision?(): void;
  /** Collects the `nodeSummary` of each peer that responds within a second, even across a partition. */
  gather(
    traced: readonly TracedWrite[],
  ): Promise<{ readonly demo: DemoTopology; readonly reports: readonly string[] }>;
}

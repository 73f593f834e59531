import type { TracedWrite } from '../../protocol/messages.js';
import type { Fault } from '../../contract/fault.js';
import type { DemoTopology } from '../../contract/schemas/diagnostics.js';

/** Controls the peers of a demo. Only the program that opens a peer can supply one, never a config. */
export interface FaultInjector {
  /** Of all its peers: a console may talk to each. */
  readonly urls: readonly string[];
  /** Resolves when it is done. @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID` */
  injectFault(fault: Fault): Promise<DemoTopology>;
  /** The `nodeSummary` of each peer that gives one within a second, on either side of a cut. */
  gather(
    traced: readonly TracedWrite[],
  ): Promise<{ readonly demo: DemoTopology; readonly reports: readonly string[] }>;
}

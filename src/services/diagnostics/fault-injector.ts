import type { TracedWrite } from '../../protocol/messages.js';
import type { Fault, DemoTopology } from '../../contract/types/demo-topology.js';

/** Who keeps the peers of a demo, as one of them knows him. No config gives a peer one: only the program that opens it. */
export interface Steward {
  /** Of all its peers: a console may talk to each. */
  readonly urls: readonly string[];
  /** Resolves when it is done. @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID` */
  injectFault(fault: Fault): Promise<DemoTopology>;
  /** The `report` of each peer that gives one within a second, on either side of a cut. */
  gather(
    traced: readonly TracedWrite[],
  ): Promise<{ readonly demo: DemoTopology; readonly reports: readonly string[] }>;
}

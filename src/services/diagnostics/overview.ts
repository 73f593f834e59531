import type { Fault, DemoTopology } from '../../contract/types/demo-topology.js';
import type { RecentMetrics, ClusterStatus, Trace, WriteId } from '../../contract/types/diagnostics.js';

/** What a peer tells of the whole cluster. */
export interface Overview {
  clusterStatus(): Promise<ClusterStatus>;
  /** @throws `OVERLOADED` */
  trace(write: WriteId): Promise<Trace>;
  /** What this peer answers to a status query, as JSON. */
  nodeSummary(): string;
  recentMetrics(): RecentMetrics;
  /** @throws `FORBIDDEN` outside a demo */
  injectFault(fault: Fault): Promise<DemoTopology>;
}

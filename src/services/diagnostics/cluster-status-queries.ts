import { RumeurError } from '../../model/base/errors.js';
import type { TracedWrite, StatusResponse, StatusRequest } from '../../protocol/messages.js';
import { readLocalMetrics, buildNodeSummary } from './node-summary.js';
import { SAMPLE_INTERVAL_MS } from './metrics-history-recorder.js';
import type { Fault } from '../../contract/demo-fault.js';
import type {
  DemoTopology,
  RecentMetrics,
  ClusterStatus,
  Trace,
  WriteId,
} from '../../contract/schemas/diagnostics.js';
import type { ClusterQuery, MonitorContext, QueryResult } from './cluster-status-query.js';

/** Queries the status of other peers, answers their status queries, and samples this peer's metrics. */
export class ClusterMonitor {
  readonly #context: MonitorContext;
  readonly #timer: NodeJS.Timeout;
  #query: ClusterQuery | undefined;

  constructor(context: MonitorContext) {
    this.#context = context;
    this.#timer = setInterval(
      () => context.recorder.endInterval(readLocalMetrics(context.readState()), performance.now()),
      SAMPLE_INTERVAL_MS,
    ).unref();
  }

  async clusterStatus(): Promise<ClusterStatus> {
    return (await this.#loadQuery()).clusterStatus();
  }

  /** Like `clusterStatus`, but also returns each peer's response, with its version vectors. */
  async queryPeers(): Promise<QueryResult> {
    return (await this.#loadQuery()).queryPeers();
  }

  async trace(write: WriteId): Promise<Trace> {
    return (await this.#loadQuery()).trace(write);
  }

  recentMetrics(): RecentMetrics {
    return this.#context.recorder.read();
  }

  async injectFault(fault: Fault): Promise<DemoTopology> {
    const { faultInjector } = this.#context;
    if (faultInjector) return faultInjector.injectFault(fault);
    throw new RumeurError('FORBIDDEN', 'faults can only be injected into a demo cluster', {
      hint: 'start one with `rumeur demo`',
    });
  }

  nodeSummary(traced: readonly TracedWrite[] = []): string {
    return JSON.stringify(buildNodeSummary(this.#context.readState(), traced));
  }

  handleMessage(message: StatusRequest | StatusResponse): void {
    const { round } = message;
    if (message.type === 'statusResponse') this.#query?.addResponse(round, message.text);
    else
      this.#context.enqueue({
        kind: 'statusResponse',
        to: message.sender,
        round,
        text: this.nodeSummary(message.traced),
      });
  }

  /** Loads the query code and its schemas on first use. */
  async #loadQuery(): Promise<ClusterQuery> {
    const { ClusterQuery } = await import('./cluster-status-query.js');
    return (this.#query ??= new ClusterQuery(this.#context));
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

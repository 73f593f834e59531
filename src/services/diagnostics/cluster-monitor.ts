import { RumeurError } from '../../model/base/errors.js';
import type { StatusResponse, StatusRequest } from '../../protocol/messages.js';
import { readLocalMetrics, buildNodeSummary, type SummaryRequest } from './node-summary.js';
import { SAMPLE_INTERVAL_MS } from './metrics-recorder.js';
import { checkLinks, Checkups } from './checkup.js';
import type { Fault } from '../../contract/demo-fault.js';
import type { Checkup, DemoTopology, RecentMetrics } from '../../contract/schemas/diagnostics.js';
import type { ClusterQuery, MonitorContext } from './cluster-query.js';

/** With longer blocks of the event loop, a checkup would end too late, and the peer would look unreachable. */
const MAX_CHECKUP_BLOCK_MS = 500;

/** Queries the status of other peers, answers their status queries, and samples this peer's metrics. */
export class ClusterMonitor {
  readonly #context: MonitorContext;
  readonly #timer: NodeJS.Timeout;
  readonly #checkups: Checkups;
  #query: ClusterQuery | undefined;

  constructor(context: MonitorContext) {
    this.#context = context;
    this.#checkups = new Checkups(context);
    const sample = (): void => {
      const local = context.readState();
      local.clients.endInterval();
      const metrics = readLocalMetrics(local);
      const blockedMs = context.eventLoop.endInterval();
      const calls = context.calls.endInterval();
      context.recorder.endInterval({ ...metrics, ...calls, blockedMs }, performance.now());
    };
    this.#timer = setInterval(sample, SAMPLE_INTERVAL_MS).unref();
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

  nodeSummary(request: SummaryRequest = {}, checkup?: Checkup): string {
    const local = this.#context.readState();
    // The next query then shows whether a slow link has recovered.
    checkLinks(local.engine);
    return JSON.stringify(buildNodeSummary(local, request, checkup));
  }

  handleMessage(message: StatusRequest | StatusResponse): void {
    if (message.type === 'statusResponse') {
      this.#query?.addResponse(message.round, message.text);
      return;
    }
    const { sender: to, round, checkupFor } = message;
    const respond = (checkup?: Checkup): void =>
      this.#context.enqueue({ kind: 'statusResponse', to, round, text: this.nodeSummary(message, checkup) });
    const eventLoop = this.#context.eventLoop.read();
    const isTooBlocked = eventLoop?.isBlocked && eventLoop.longestMs > MAX_CHECKUP_BLOCK_MS;
    if (checkupFor === undefined || isTooBlocked) {
      respond();
      return;
    }
    this.#checkups
      .run(checkupFor)
      .then(respond)
      // The peer may have closed in the meantime. The requester then reports it as unresponsive.
      .catch(() => undefined);
  }

  /**
   * Loads the query code and its schemas on first use. A peer that only answers queries must not load them,
   * because all peers would do so at once.
   */
  async loadQuery(): Promise<ClusterQuery> {
    const { ClusterQuery } = await import('./cluster-query.js');
    this.#query ??= new ClusterQuery(this.#context, this.#checkups);
    return this.#query;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#context.eventLoop.stop();
  }
}

import type { Checkup, NodeSummary, RecentWrite, WriteArrival } from '../../contract/schemas/diagnostics.ts';
import { splitSetMemberKey } from '../../model/policies/set.ts';
import { dotToText } from '../../model/vector/dot.ts';
import type { StatusResponse, StatusRequest, TracedWrite } from '../../protocol/messages.ts';
import { buildNodeSummary } from '../../reporting/snapshot/build-node-summary.ts';
import type { Engine } from '../../runtime/engine.ts';
import { SAMPLE_INTERVAL_MS } from './metrics-recorder.ts';
import { checkLinks, Checkups } from './checkup.ts';
import type { ClusterQuery, MonitorContext, SummaryRequest } from './cluster-query.ts';
import { hideNewPolicies } from './policies-in-summaries.ts';

/** The maximum number of recent local writes in a peer's summary. */
const MAX_RECENT_WRITES = 4;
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
    const { status, clients, calls, eventLoop, recorder } = context;
    const sample = (): void => {
      clients.endInterval();
      const measured = { ...calls.endInterval(), blockedMs: eventLoop.endInterval() };
      recorder.endInterval(status.snapshot(), measured, performance.now());
    };
    this.#timer = setInterval(sample, SAMPLE_INTERVAL_MS).unref();
  }

  nodeSummary(request: SummaryRequest = {}, checkup?: Checkup): string {
    // The next query then shows whether a slow link has recovered.
    checkLinks(this.#context.engine);
    const summary = this.#summarize(request, checkup);
    const hasOutdatedPeer = this.#context.engine.inspector.findOutdatedPeer() !== undefined;
    return JSON.stringify(hasOutdatedPeer ? hideNewPolicies(summary) : summary);
  }

  /** Uses only state that the peer keeps anyway, so it adds no cost to writes. */
  #summarize({ traced = [], maxClients }: SummaryRequest, checkup?: Checkup): NodeSummary {
    const context = this.#context;
    return buildNodeSummary(context.status.snapshot(), {
      traced,
      writes: listRecentWrites(context),
      arrivals: traced.map((write) => describeArrival(context, write)),
      ...(checkup && { checkup }),
      ...(maxClients !== undefined && { callers: context.clients.list(maxClients) }),
    });
  }

  handleMessage(message: StatusRequest | StatusResponse): void {
    if (message.type === 'statusResponse') {
      this.#query?.addResponse(message.round, message.text);
      return;
    }
    const { sender: to, round, checkupFor } = message;
    const respond = (checkup?: Checkup): void =>
      this.#context.engine.enqueue({
        kind: 'statusResponse',
        to,
        round,
        text: this.nodeSummary(message, checkup),
      });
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
    const { ClusterQuery } = await import('./cluster-query.ts');
    this.#query ??= new ClusterQuery(this.#context, this.#checkups, (request) => this.#summarize(request));
    return this.#query;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#context.eventLoop.stop();
  }
}

function describeArrival({ engine, provenance }: MonitorContext, write: TracedWrite): WriteArrival | null {
  const arrival = provenance.findArrival(write.bucket, write);
  if (!arrival) return null;
  if (arrival.from) return arrival;
  // Only the peer that made the write reports its key.
  return { at: arrival.at, key: findKey(engine, write) };
}

const listRecentWrites = ({ engine, provenance }: MonitorContext): RecentWrite[] =>
  provenance.listRecentWrites(MAX_RECENT_WRITES).flatMap((write) => {
    const key = findKey(engine, write);
    return key === undefined ? [] : { bucket: write.bucket, version: dotToText(write), key, at: write.at };
  });

/**
 * Returns the key that a write changed. If the write changed a member of a set, returns the key of that set.
 */
function findKey(engine: Engine, { bucket, writerId, seq }: TracedWrite): string | undefined {
  const { view, error } = engine.state;
  if (error) return undefined;
  const [entry] = view.dots(bucket, writerId, seq, seq, 'rising');
  if (!entry) return undefined;
  const state = engine.buckets().find(({ name }) => name === bucket);
  return state?.policy.storesSetMembers ? splitSetMemberKey(entry.key).key : entry.key;
}

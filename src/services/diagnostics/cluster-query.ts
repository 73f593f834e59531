import { setTimeout as sleep } from 'node:timers/promises';
import { RumeurError } from '../../model/base/errors.ts';
import type { StatusRequest, TracedWrite } from '../../protocol/messages.ts';
import { nameClusterStatus, nameWrite } from '../../reporting/snapshot/display-names.ts';
import type { StatusSnapshot } from '../../reporting/snapshot/status-snapshot.ts';
import type { Engine } from '../../runtime/engine.ts';
import { ResponseCollector, type PeerResponse } from './response-collector.ts';
import type { MetricsRecorder } from './metrics-recorder.ts';
import { type ExpectedPeer, findMissing, LagTable } from './lag-table.ts';
import { toWriteKey, TraceSampler, TraceBuilder } from './write-tracing.ts';
import type {
  Checkup,
  ClusterPeer,
  DemoTopology,
  ClusterStatus,
  NodeSummary,
  Trace,
  WriteId,
} from '../../contract/schemas/diagnostics.ts';
import type { FaultInjector } from './fault-injector.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { CHECKUP_TIMEOUT_MS, checkLinks, type Checkups, type CheckupContext } from './checkup.ts';
import { fetchSummary } from './fetch-summary.ts';
import type { ClientTable } from './client-table.ts';
import type { ProvenanceLog } from './provenance-log.ts';
import type { ClientList } from '../../contract/schemas/clients.ts';
import type { ClientSource } from './client-usage.ts';
import { markCaller, mergeClients } from './merge-clients.ts';
import type { CallRecorder } from './call-recorder.ts';

/**
 * A round ends after `QUIET_MS` without a response, or after `MAX_ROUND_MS` in total. Each response adds
 * `INTERVAL_PER_PEER_MS` to that total. A round with checkups waits for `CHECKUP_TIMEOUT_MS` first.
 */
const QUIET_MS = 1_000;
const MAX_ROUND_MS = 3_000;
/**
 * These constants set the minimum time between the starts of two status queries. That time is
 * `INTERVAL_PER_PEER_MS` multiplied by the number of peers, and at least `MIN_INTERVAL_MS`.
 */
const MIN_INTERVAL_MS = 100;
const INTERVAL_PER_PEER_MS = 20;
/**
 * The maximum number of writes that callers may trace in one status query, in addition to the writes that are
 * sampled automatically.
 */
const MAX_TRACES = 32;
/** The maximum number of unconnected peers that one status query probes over HTTP. */
const MAX_PROBES = 16;
const PROBE_TIMEOUT_MS = 700;
/** The requester starts its own checkup first, because the responses keep it too busy to time its disk. */
const CHECKUP_HEAD_START_MS = 500;
/** The peers share this many rows equally, so that their responses fit in one round. */
const MAX_GATHERED_CLIENTS = 30_000;

interface RoundResult {
  /** All responses, starting with the local peer's own response. */
  readonly responses: readonly PeerResponse[];
  readonly expected: readonly ExpectedPeer[];
  readonly demo?: DemoTopology;
}

/** The outcome of one status query. `responses` has stored names, and `status` has the users' names. */
export interface QueryResult extends Pick<RoundResult, 'responses'> {
  readonly status: ClusterStatus;
  /** The peers that were expected to answer, but did not. */
  readonly silent: readonly ExpectedPeer[];
}

/** The parts of the local peer that `ClusterMonitor` and `ClusterQuery` depend on. */
export interface MonitorContext extends CheckupContext {
  readonly faultInjector: FaultInjector | undefined;
  readonly recorder: MetricsRecorder;
  readonly calls: CallRecorder;
  readonly clients: ClientTable;
  readonly provenance: ProvenanceLog;
  /** Milliseconds since 1970. */
  readonly wallClock: () => number;
}

export type SummaryRequest = Partial<Pick<StatusRequest, 'traced' | 'maxClients'>>;

/**
 * Lists the peers that should answer a status query: all members, and all other peers with a known address.
 */
function listExpectedPeers({ inspector }: Engine): ExpectedPeer[] {
  return inspector.knownPeers().map((peer) => {
    const { id, name, url } = peer;
    return { id: id ?? url ?? '', name, url, silentMs: inspector.measureSilenceMs(peer) };
  });
}

const listAwaited = ({ awaited }: ResponseCollector): ExpectedPeer[] =>
  awaited.map((id) => ({ id, name: null, url: null }));

function correctUrl(peer: ClusterPeer, engine: Engine): ClusterPeer {
  const { id, url, status } = peer;
  if (!status || url === null || id === engine.peerId) return peer;
  return { ...peer, url: engine.inspector.correctReportedUrl(id as PeerId, url) };
}

function addCheckup(
  peer: ClusterPeer,
  checkup: Checkup | undefined,
  { speed, links }: StatusSnapshot,
): ClusterPeer {
  if (!checkup || !peer.status) return peer;
  // The checkup has measured the links and the event loop since the summary was built.
  return { ...peer, status: { ...peer.status, ...speed, links, checkup } };
}

/**
 * Queries the status of all peers. Only one query (a "round") runs at a time. Concurrent callers share the
 * next round, so no caller gets data that was collected before its call.
 */
export class ClusterQuery {
  readonly #checkups: Checkups;
  readonly #context: MonitorContext;
  readonly #summarize: (request: SummaryRequest) => NodeSummary;
  readonly #lagTable = new LagTable();
  readonly #sampler = new TraceSampler();
  #round = 0;
  #onResponse: ((text: string) => void) | undefined;
  /** The next round, which has not started yet. `#traced` holds the writes that it will trace. */
  #next: Promise<QueryResult> | undefined;
  #traced = new Map<string, TraceBuilder>();
  #wantsCheckup = false;
  /** How long the next round waits at least, while a response is missing. */
  #minWaitMs = QUIET_MS;
  #last: Promise<unknown> = Promise.resolve();
  #readyAt = 0;
  /** The next round that lists clients, and the highest limit among its callers. */
  #nextClients: Promise<ClientList> | undefined;
  #clientLimit = 0;

  constructor(
    context: MonitorContext,
    checkups: Checkups,
    summarize: (request: SummaryRequest) => NodeSummary,
  ) {
    this.#summarize = summarize;
    this.#context = context;
    this.#checkups = checkups;
  }

  /** @param checkup whether each peer adds a `Checkup` to its summary */
  async clusterStatus(checkup = false): Promise<ClusterStatus> {
    this.#wantsCheckup ||= checkup;
    if (checkup) this.#minWaitMs = Math.max(this.#minWaitMs, QUIET_MS + CHECKUP_TIMEOUT_MS);
    return (await this.queryPeers()).status;
  }

  /** Like `clusterStatus`, but also returns each peer's response. Its version vectors may be shortened. */
  queryPeers(): Promise<QueryResult> {
    if (this.#next) return this.#next;
    this.#next = this.#last.then(() => this.#run());
    // The callers of this round receive the error through `#next`.
    this.#last = this.#next.catch(() => undefined);
    return this.#next;
  }

  /** Lists the busiest clients of all peers. It has its own round, because only administrators may see them. */
  async listClients(limit: number, caller: ClientSource | undefined): Promise<ClientList> {
    this.#clientLimit = Math.max(this.#clientLimit, limit);
    if (!this.#nextClients) {
      this.#nextClients = this.#last.then(() => this.#gatherClients());
      this.#last = this.#nextClients.catch(() => undefined);
    }
    const list = await this.#nextClients;
    const ownName = this.#context.config.name;
    return { ...list, clients: markCaller(list.clients.slice(0, limit), ownName, caller) };
  }

  async #gatherClients(): Promise<ClientList> {
    await sleep(Math.max(0, this.#readyAt - performance.now()));
    const limit = this.#clientLimit;
    this.#nextClients = undefined;
    this.#clientLimit = 0;
    const known = listExpectedPeers(this.#context.engine);
    const peerCount = known.length + 1;
    this.#readyAt = performance.now() + Math.max(MIN_INTERVAL_MS, INTERVAL_PER_PEER_MS * peerCount);
    const request = { traced: [], maxClients: Math.min(limit, Math.ceil(MAX_GATHERED_CLIENTS / peerCount)) };
    const collector = new ResponseCollector(this.#summarize(request), this.#context.wallClock, new Map());
    // The peer with the busiest client may be the slowest to respond.
    await this.#queryLinkedPeers(collector, request, MAX_ROUND_MS);
    return mergeClients(collector.responses, [...known, ...listAwaited(collector)]);
  }

  /** @throws RumeurError `OVERLOADED` */
  async trace(name: WriteId): Promise<Trace> {
    const id = toWriteKey(name);
    if (!this.#traced.has(id) && this.#traced.size >= MAX_TRACES) {
      throw new RumeurError('OVERLOADED', `too many concurrent traces: the limit is ${MAX_TRACES}`, {
        hint: 'try again in a moment',
      });
    }
    const builder =
      this.#traced.get(id) ??
      this.#sampler.builders.find((sampled) => toWriteKey(sampled.name) === id) ??
      new TraceBuilder(name);
    this.#traced.set(id, builder);
    await this.queryPeers();
    return nameWrite(this.#context.engine.placement, builder.trace);
  }

  /** Ignores responses to earlier rounds. */
  addResponse(round: number, text: string): void {
    if (round === this.#round) this.#onResponse?.(text);
  }

  async #run(): Promise<QueryResult> {
    await sleep(Math.max(0, this.#readyAt - performance.now()));
    const builders = [...new Set([...this.#traced.values(), ...this.#sampler.builders])];
    // This round starts now, so later callers must wait for a new one.
    this.#next = undefined;
    this.#traced = new Map<string, TraceBuilder>();
    const checkupFor = this.#wantsCheckup ? this.#context.engine.peerId : undefined;
    this.#wantsCheckup = false;
    const minWaitMs = this.#minWaitMs;
    this.#minWaitMs = QUIET_MS;
    const startedAt = performance.now();
    const traced = builders.map((builder) => builder.traced);
    const pendingCheckup = checkupFor ? this.#checkups.run(checkupFor) : undefined;
    if (pendingCheckup) await Promise.race([pendingCheckup, sleep(CHECKUP_HEAD_START_MS)]);
    const pendingRound = this.#gather(traced, checkupFor, minWaitMs);
    const [round, checkup] = await Promise.all([pendingRound, pendingCheckup]);
    const { responses, expected, demo } = round;
    const { engine, recorder } = this.#context;
    const snapshot = this.#context.status.snapshot();
    this.#readyAt = startedAt + Math.max(MIN_INTERVAL_MS, INTERVAL_PER_PEER_MS * responses.length);
    const silent = findMissing(responses, expected);
    for (const [index, builder] of builders.entries()) builder.update(responses, index, silent);
    const rows = this.#lagTable.update(responses, expected, startedAt);
    const peers = rows.map((row) => ({ ...row, ...engine.inspector.describeCompleteness(row.id as PeerId) }));
    const convergenceTimes = this.#sampler.update(responses, snapshot.clock);
    recorder.addClusterStatus(peers, convergenceTimes);
    const status = {
      self: (responses[0] as PeerResponse).id,
      peers: peers.map((peer) =>
        peer.id === checkupFor ? addCheckup(peer, checkup, snapshot) : correctUrl(peer, engine),
      ),
      writes: this.#sampler.latest.map(({ propagation }) => propagation),
      writesPerSecond: recorder.writesPerSecond,
      clock: snapshot.clock,
      ...(demo && { demo }),
    };
    const named = nameClusterStatus(snapshot.placement, status, snapshot.placed.placement);
    return { status: named, responses, silent };
  }

  async #gather(
    traced: readonly TracedWrite[],
    checkupFor: PeerId | undefined,
    minWaitMs: number,
  ): Promise<RoundResult> {
    const { engine, faultInjector, security, wallClock } = this.#context;
    checkLinks(engine);
    const own = this.#summarize({ traced });
    const vectors = new Map(engine.buckets().map(({ name, vector }) => [name, vector.clone()]));
    const collector = new ResponseCollector(own, wallClock, vectors);
    if (faultInjector) {
      const { demo, reports } = await faultInjector.gather(traced);
      for (const text of reports) collector.add(text);
      const demoPeers = demo.peers.map(({ name, url }) => ({ id: url, name, url }));
      const expected = [...listExpectedPeers(engine), ...demoPeers];
      return { responses: collector.responses, expected, demo };
    }
    await this.#queryLinkedPeers(collector, { traced, ...(checkupFor && { checkupFor }) }, minWaitMs);
    // If a response reports another peer as unreachable, include that peer in the result without probing it.
    const reportedUnreachable = collector.responses.flatMap(({ unreachable }) => unreachable);
    const timeoutMs = checkupFor ? CHECKUP_TIMEOUT_MS : PROBE_TIMEOUT_MS;
    const missing = findMissing(collector.responses, listExpectedPeers(engine));
    const probes = missing.map(async (peer, i): Promise<ExpectedPeer[]> => {
      if (peer.url === null || i >= MAX_PROBES) return [peer];
      const fetched = await fetchSummary(peer.url, timeoutMs, security?.secureChannels);
      if ('reason' in fetched) {
        const { reason, ...code } = fetched;
        return [{ ...peer, lastError: reason, ...code }];
      }
      const isValid = collector.add(fetched.text);
      // Any peer may answer for a seed. If the expected peer has answered, `findMissing` omits it later.
      if (isValid && peer.id === peer.url) return [];
      if (isValid) return [{ ...peer, lastError: 'a different peer responds at this address' }];
      return [{ ...peer, lastError: 'the address responds, but not as a peer of this cluster' }];
    });
    const failedProbes = (await Promise.all(probes)).flat();
    return {
      responses: collector.responses,
      expected: [...failedProbes, ...reportedUnreachable, ...listAwaited(collector)],
    };
  }

  async #queryLinkedPeers(
    collector: ResponseCollector,
    request: Pick<StatusRequest, 'traced' | 'checkupFor' | 'maxClients'>,
    minWaitMs: number,
  ): Promise<void> {
    if (collector.isComplete) return;
    this.#round++;
    this.#context.engine.enqueue({ kind: 'statusRequest', round: this.#round, ...request });
    const { inspector } = this.#context.engine;
    const isSuspected = (id: string): boolean => inspector.isSuspected(id as PeerId);
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      // Count timer ticks, not elapsed time, so that a pause of this process does not end the round.
      let waitedMs = 0;
      let limitMs = minWaitMs;
      let maxWaitMs = Math.max(minWaitMs, MAX_ROUND_MS);
      timer = setInterval(() => {
        waitedMs += MIN_INTERVAL_MS;
        if (waitedMs >= limitMs) resolve();
        // A long round delays all other queries, so it does not wait for a peer that has failed meanwhile.
        if (waitedMs >= MAX_ROUND_MS && collector.awaited.every(isSuspected)) resolve();
      }, MIN_INTERVAL_MS);
      this.#onResponse = (text) => {
        const isValid = collector.add(text);
        if (isValid) {
          maxWaitMs += INTERVAL_PER_PEER_MS;
          const quietEndsAtMs = Math.min(waitedMs + QUIET_MS, maxWaitMs);
          limitMs = Math.max(minWaitMs, quietEndsAtMs);
        }
        if (collector.isComplete) resolve();
      };
    });
    clearInterval(timer);
    this.#onResponse = undefined;
  }
}

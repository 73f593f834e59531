import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { Explanation } from '../../contract/types/explain-key-result.js';
import type { WriterId } from '../../model/base/ids.js';
import { STAMP_ZERO, stampFromText } from '../../model/timestamp.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.js';
import type { Stamp } from '../../model/timestamp.js';
import { FrameUpdate } from '../../replica/core/frame-update.js';
import type { ChangeList, ChangeSource, Delivery, LogEvent } from '../../replica/core/inputs-and-effects.js';
import type { EngineListener } from '../../runtime/engine.js';
import { isConnectorsBucket } from '../../model/placement/stored-names.js';
import type { KvService } from '../kv/kv-service.js';
import type { ReaderProvider } from '../kv/reads/reader-provider.js';
import { nameWrite } from '../status/display-names.js';
import type { StatusDependencies, StatusService } from '../status/status-service.js';
import type { ClearInfo } from '../../contract/schemas/clients.js';
import { ClientTable } from './client-table.js';
import { ClusterMonitor } from './cluster-monitor.js';
import { Explainer } from './explainer.js';
import type { FaultInjector } from './fault-injector.js';
import { MetricsRecorder } from './metrics-recorder.js';
import { ProvenanceLog } from './provenance-log.js';
import type { LocalState } from './node-summary.js';
import type { CopyChange } from '../../model/placement/placement-view.js';
import type { ThrottledCallers } from '../auth/throttled-callers.js';
import { CallRecorder } from './call-recorder.js';
import { EventLoopMonitor } from './event-loop-monitor.js';
import { MAX_LISTED_PEERS } from '../../contract/limits.js';

/** The dependencies of `DiagnosticsService`. */
export interface DiagnosticsDependencies extends Pick<
  StatusDependencies,
  'engine' | 'config' | 'wallClock' | 'latency' | 'ephemeral'
> {
  readonly lagGuard: { readonly hasDelayedReads: boolean };
  readonly kv: KvService;
  readonly reads: ReaderProvider;
  readonly status: StatusService;
  readonly tables: TableRegistry;
  readonly onLog: (event: LogEvent) => void;
  /** Set only in a demo cluster. */
  readonly faultInjector: FaultInjector | undefined;
  /** Absent if security is off. */
  readonly secureChannels: SecureChannelProvider | undefined;
  readonly security:
    { readonly throttled: ThrottledCallers; readonly refusalCounts: ReadonlyMap<string, number> } | undefined;
}

/** Explains where the value of a key came from, traces writes, and collects the status of all peers. */
export class DiagnosticsService implements EngineListener {
  readonly monitor: ClusterMonitor;
  readonly clients = new ClientTable();
  readonly calls: CallRecorder;
  readonly #eventLoop = new EventLoopMonitor();
  readonly #dependencies: DiagnosticsDependencies;
  readonly #provenance = new ProvenanceLog();
  readonly #recorder = new MetricsRecorder(performance.now());

  constructor(dependencies: DiagnosticsDependencies) {
    const { engine, config, faultInjector, secureChannels, tables, wallClock, security, onLog } =
      dependencies;
    this.#dependencies = dependencies;
    this.#provenance.registerTables(tables);
    this.calls = new CallRecorder(config.log.slowCallMs, onLog, security?.refusalCounts);
    this.monitor = new ClusterMonitor({
      calls: this.calls,
      eventLoop: this.#eventLoop,
      faultInjector,
      secureChannels,
      dataDir: config.storage === 'memory' ? undefined : config.dataDir,
      recorder: this.#recorder,
      clock: () => Math.floor(wallClock()),
      readState: () => this.#describePeer(),
      enqueue: (input) => engine.enqueue(input),
    });
  }

  /** Returns the current and the replaced writes of a key, and how each write reached this peer. */
  explain(name: string, key: string, maxValueBytes?: number): MaybePromise<Explanation> {
    const { engine, kv, reads, ephemeral } = this.#dependencies;
    const bucket = engine.bucket(name);
    return kv.whenReadable(bucket, () => {
      const explainer = new Explainer(reads.reader, this.#provenance, engine.inspector, ephemeral.clock);
      return nameWrite(engine.placement, explainer.explain(bucket, key, maxValueBytes));
    });
  }

  /** Several peers may have held a writer id. The returned function names the holder at a timestamp. */
  createAuthorNamer(writerId: WriterId): (timestamp: string) => string | undefined {
    const findAuthor = this.#dependencies.engine.inspector.identifyWriter(writerId);
    return (timestamp) => findAuthor(stampFromText(timestamp) ?? STAMP_ZERO)?.name ?? undefined;
  }

  /** Logs a call of `clear`, and keeps it for `clients`. */
  recordClear(clear: Omit<ClearInfo, 'at'>): void {
    const { onLog, wallClock } = this.#dependencies;
    const { count, bucket, outcome } = clear;
    const result = outcome === 'ok' ? 'deleted' : `failed with ${outcome}, and deleted at least`;
    const message = `clear ${result} ${count} of the keys in bucket ${JSON.stringify(bucket)}`;
    onLog({ level: 'info', event: 'keys-cleared', message, fields: clear });
    // Calls without an effect must not displace the one that an operator is looking for.
    const mayHaveDeleted = count > 0 || outcome === 'OUTCOME_UNKNOWN' || outcome === 'TIMEOUT';
    if (mayHaveDeleted) this.clients.addClear({ ...clear, at: Math.floor(wallClock()) });
  }

  onChanges(list: ChangeList, at: number): void {
    // The reports of connectors would make an idle cluster look busy.
    const isCounted = !isConnectorsBucket(list.bucket);
    if (list instanceof FrameUpdate) {
      // Sample one delay for the whole frame. The write in the middle has the median delay.
      if (isCounted) {
        const middle = Math.floor((list.start + list.end) / 2);
        this.#recordWrites(list.changeCount, list.frame.stamp(middle), list.from, at);
      }
      this.#provenance.addFrame(list, at);
      return;
    }
    for (const change of list.changes) {
      if (isCounted) this.#recordWrites(1, change.entry.stamp, change.from, at);
      this.#provenance.add(change, at);
    }
  }

  #recordWrites(count: number, stamp: Stamp, from: ChangeSource | undefined, at: number): void {
    // Writes that arrive through anti-entropy repair are old, so they are excluded from the replication
    // latency.
    const isReplicated = from !== undefined && from.via !== 'repair';
    const delayMs = isReplicated ? this.#dependencies.latency.recordArrivals(count, stamp, at) : undefined;
    this.#recorder.addWrites(count, delayMs);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    if (after === undefined) this.#provenance.forget(bucket);
  }

  onDelivery(delivery: Delivery): void {
    if ('round' in delivery) this.monitor.handleMessage(delivery);
  }

  onClose(): void {
    this.monitor.close();
  }

  #describePeer(): LocalState {
    const { engine, wallClock, status } = this.#dependencies;
    return {
      engine,
      ownStatus: status.describeSelf(),
      callCounters: status.callCounters,
      clock: Math.floor(wallClock()),
      provenance: this.#provenance,
      clients: this.clients,
      findNotReady: () => status.findNotReady(),
      describeLimits: () => status.describeLimits(),
      describeSpeed: () => this.#describeSpeed(),
      describePlacement: () => status.describePlacement(),
      buckets: () => this.#describeBuckets(),
    };
  }

  #describeSpeed(): ReturnType<LocalState['describeSpeed']> {
    const { engine, security, lagGuard } = this.#dependencies;
    const { flushMs } = engine.inspector;
    const eventLoop = this.#eventLoop.read();
    const throttled = security?.throttled.list() ?? [];
    const lateHolders = engine.inspector.listLateHolders().slice(0, MAX_LISTED_PEERS);
    return {
      ...(lateHolders.length > 0 && { lateHolders }),
      ...(eventLoop && { eventLoop }),
      ...(lagGuard.hasDelayedReads && { isLagging: true }),
      ...(flushMs !== undefined && { flushMs }),
      ...(throttled.length > 0 && { throttled }),
    };
  }

  #describeBuckets(): ReturnType<LocalState['buckets']> {
    const { kv, status } = this.#dependencies;
    const buckets = Object.entries(kv.buckets());
    const checked = buckets.map(([name, info]) => [name, { ...info, ...status.checkBucket(name) }] as const);
    return Object.fromEntries(checked);
  }
}

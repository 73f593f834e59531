import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Explanation } from '../../contract/types/explain-key-result.ts';
import type { WriterId } from '../../model/base/ids.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { Stamp } from '../../model/timestamp.ts';
import { FrameUpdate } from '../../replica/core/frame-update.ts';
import type { ChangeList, ChangeSource, Delivery, LogEvent } from '../../replica/core/inputs-and-effects.ts';
import type { EngineListener } from '../../runtime/engine.ts';
import { isConnectorsBucket } from '../../model/placement/stored-names.ts';
import type { KvService } from '../kv/kv-service.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import { nameWrite } from '../../reporting/snapshot/display-names.ts';
import type { EphemeralService } from '../ephemeral/ephemeral-service.ts';
import type { LatencyTracker } from '../status/latency-tracker.ts';
import type { ClearInfo } from '../../contract/schemas/clients.ts';
import { ClientTable } from './client-table.ts';
import { ClusterMonitor } from './cluster-monitor.ts';
import { Explainer } from './explainer.ts';
import { MetricsRecorder } from './metrics-recorder.ts';
import { ProvenanceLog } from './provenance-log.ts';
import type { MonitorContext } from './cluster-query.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import { CallRecorder } from './call-recorder.ts';

/** The dependencies of `DiagnosticsService`. */
interface DiagnosticsDependencies extends Omit<
  MonitorContext,
  'calls' | 'clients' | 'provenance' | 'recorder'
> {
  readonly kv: KvService;
  readonly reads: ReaderProvider;
  readonly ephemeral: EphemeralService;
  readonly latency: LatencyTracker;
  readonly tables: TableRegistry;
  readonly onLog: (event: LogEvent) => void;
}

/** Explains where the value of a key came from, traces writes, and collects the status of all peers. */
export class DiagnosticsService implements EngineListener {
  readonly monitor: ClusterMonitor;
  readonly clients = new ClientTable();
  readonly calls: CallRecorder;
  readonly recorder = new MetricsRecorder(performance.now());
  readonly #dependencies: DiagnosticsDependencies;
  readonly #provenance = new ProvenanceLog();

  constructor(dependencies: DiagnosticsDependencies) {
    const { config, tables, onLog } = dependencies;
    this.#dependencies = dependencies;
    this.#provenance.registerTables(tables);
    this.calls = new CallRecorder(config.log.slowCallMs, onLog);
    const { calls, clients, recorder } = this;
    this.monitor = new ClusterMonitor({
      ...dependencies,
      calls,
      clients,
      recorder,
      provenance: this.#provenance,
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
    return (timestamp) => findAuthor(timestamp)?.name ?? undefined;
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
    this.recorder.addWrites(count, delayMs);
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
}

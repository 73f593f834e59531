import type { Soon } from '../../contract/maybe-promise.js';
import type { Explanation } from '../../contract/types/explanation.js';
import type { OriginId } from '../../model/base/ids.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.js';
import type { Change, Delivery } from '../../replica/core/step.js';
import type { EngineListener } from '../../runtime/engine.js';
import { VERSION } from '../../runtime/version.js';
import type { KvService } from '../kv/kv-service.js';
import type { ReadContext } from '../kv/reads/read-context.js';
import type { StatusDependencies, StatusService } from '../status/status-service.js';
import { Lookout } from './cluster-monitor.js';
import { Explainer } from './explain.js';
import type { Steward } from './fault-injector.js';
import { Recorder } from './metrics-recorder.js';
import { History } from './provenance-log.js';
import type { Present } from './report.js';

/** What `DiagnosticsService` is built from. */
export interface DiagnosticsDependencies extends Pick<
  StatusDependencies,
  'engine' | 'config' | 'address' | 'wallClock' | 'latency'
> {
  readonly kv: KvService;
  readonly reads: ReadContext;
  readonly status: StatusService;
  readonly tables: TableRegistry;
  /** Only in a demo. */
  readonly steward: Steward | undefined;
  /** Absent if security is off. */
  readonly secureChannels: SecureChannelProvider | undefined;
}

/** Explains where the value of a key came from, traces writes, and collects the status of all peers. */
export class DiagnosticsService implements EngineListener {
  readonly monitor: Lookout;
  readonly #dependencies: DiagnosticsDependencies;
  readonly #provenance = new History();
  readonly #recorder = new Recorder(performance.now());

  constructor(dependencies: DiagnosticsDependencies) {
    const { engine, steward, secureChannels, tables, wallClock } = dependencies;
    this.#dependencies = dependencies;
    this.#provenance.registerTables(tables);
    this.monitor = new Lookout({
      steward,
      secureChannels,
      recorder: this.#recorder,
      clock: () => Math.floor(wallClock()),
      present: () => this.#describePeer(),
      enqueue: (input) => engine.enqueue(input),
    });
  }

  /** Returns the current and the replaced writes of a key, and how each reached this peer. */
  explain(name: string, key: string, maxValueBytes?: number): Soon<Explanation> {
    const { engine, kv, reads } = this.#dependencies;
    const bucket = engine.bucket(name);
    return kv.whenReadable(bucket, () => {
      const explainer = new Explainer(reads.reader, this.#provenance, engine.inspector, () => engine.now());
      return explainer.explain(bucket, key, maxValueBytes);
    });
  }

  /** Returns the name of the peer that used a writer id, or `undefined` if no member has announced it. */
  writerOf(origin: OriginId): string | undefined {
    return this.#dependencies.engine.inspector.identifyWriter(origin)?.name ?? undefined;
  }

  onChange(change: Change, at: number): void {
    // A write that arrives by repair is old, so it says nothing about replication latency.
    const isReplicated = change.from !== undefined && change.from.via !== 'repair';
    this.#recorder.changed(
      isReplicated ? this.#dependencies.latency.arrived(change.entry.stamp, at) : undefined,
    );
    this.#provenance.add(change, at);
  }

  onDelivery(delivery: Delivery): void {
    if (!('topic' in delivery)) this.monitor.delivered(delivery);
  }

  onClose(): void {
    this.monitor.close();
  }

  #describePeer(): Present {
    const { engine, config, address, wallClock, kv, status } = this.#dependencies;
    const { failure, disk } = engine.inspector.resources();
    return {
      engine,
      name: config.name,
      cluster: config.cluster.name,
      url: address.url,
      clock: Math.floor(wallClock()),
      version: VERSION,
      uptimeMs: status.uptimeMs,
      history: this.#provenance,
      failure,
      diskBytes: disk?.fileBytes ?? null,
      buckets: () =>
        Object.fromEntries(
          Object.entries(kv.buckets()).map(([name, info]) => [
            name,
            { ...info, ...status.checkBucket(name) },
          ]),
        ),
    };
  }
}

import { setTimeout as sleep } from 'node:timers/promises';
import type { FastifyInstance } from 'fastify';
import { collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client';
import { buildStatus } from '../../../reporting/snapshot/build-status.ts';
import { COUNTERS, GAUGES, type Scrape } from '../../../reporting/snapshot/metric-definitions.ts';
import type { Dispatcher, Services } from '../../../services/dispatcher.ts';

const PREFIX = 'rumeur_';
/** Histogram buckets in seconds. They range from an in-memory read to a slow disk. */
const DURATIONS = [0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5];
/** The longest time that a scrape waits for the file system, in milliseconds. */
const DISK_SPACE_TIMEOUT_MS = 100;

export interface MetricsOptions {
  readonly meter: Dispatcher['meter'];
  /** Returns the free and total space of the file system that holds the data. */
  readonly diskSpace: () => Promise<Scrape['diskSpace']>;
}

/**
 * Adds the `/metrics` route for Prometheus. If a metric is used only by this route, its collection starts at
 * the first scrape.
 */
export function addMetrics(app: FastifyInstance, services: Services, options: MetricsOptions): void {
  let durations: Histogram | undefined;
  const diskSpace = new DiskSpaceCache(options.diskSpace);
  app.get('/metrics', async (_request, reply) => {
    const [connectors] = await Promise.all([services.readConnectors(), diskSpace.refresh()]);
    const snapshot = services.status.snapshot();
    const status = buildStatus(snapshot);
    const registry = fillRegistry({
      ...status,
      snapshot,
      connectors: connectors ?? [],
      diskSpace: diskSpace.latest,
    });
    durations ??= observeDurations(options.meter);
    registry.registerMetric(durations);
    const texts = await Promise.all([registry.metrics(), getProcessRegistry().metrics()]);
    return reply.header('content-type', registry.contentType).send(texts.join('\n'));
  });
}

function fillRegistry(scrape: Scrape): Registry {
  const registry = new Registry();
  for (const { name, help, read, type = 'gauge', labelNames = [] } of [...GAUGES, ...COUNTERS]) {
    // Only a gauge of prom-client accepts precomputed values, so it holds the counters and summaries too.
    const gauge = new Gauge({ name: PREFIX + name, help, labelNames, registers: [registry] });
    Object.assign(gauge, { type });
    // Remove the default sample. Otherwise a metric without labels would report 0 when it has no value.
    if (labelNames.length === 0) gauge.remove();
    for (const { value, labels } of read(scrape)) gauge.labels(...labels).set(value);
  }
  return registry;
}

function observeDurations(meter: MetricsOptions['meter']): Histogram {
  const durations = new Histogram({
    name: `${PREFIX}operation_duration_seconds`,
    help: 'Duration of operations requested over Socket.IO or HTTP, by outcome: ok or the error code.',
    labelNames: ['operation', 'outcome'],
    buckets: DURATIONS,
    registers: [],
  });
  meter.observer = (operation, outcome, seconds) => durations.observe({ operation, outcome }, seconds);
  return durations;
}

/** Caches the disk space, so that a hung disk does not block scrapes. At most one query is pending. */
class DiskSpaceCache {
  readonly #read: MetricsOptions['diskSpace'];
  #pending: Promise<void> | undefined;
  latest: Scrape['diskSpace'];

  constructor(read: MetricsOptions['diskSpace']) {
    this.#read = read;
  }

  async refresh(): Promise<void> {
    this.#pending ??= this.#read().then((found) => {
      this.latest = found;
      this.#pending = undefined;
    });
    await Promise.race([this.#pending, sleep(DISK_SPACE_TIMEOUT_MS, undefined, { ref: false })]);
  }
}

let sharedRegistry: Registry | undefined;

/** All peers of a process share this registry, because its collectors cannot be stopped. */
function getProcessRegistry(): Registry {
  if (sharedRegistry) return sharedRegistry;
  sharedRegistry = new Registry();
  collectDefaultMetrics({ register: sharedRegistry, prefix: PREFIX });
  // Remove these gauges, because Prometheus reserves the suffix `_total` for counters. They are only the sums
  // of the per-type gauges.
  for (const kind of ['handles', 'requests', 'resources']) {
    sharedRegistry.removeSingleMetric(`${PREFIX}nodejs_active_${kind}_total`);
  }
  return sharedRegistry;
}

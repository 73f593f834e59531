/** Starts each database with the processes of the application, and measures them. */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { PeerProcess } from '../../../cli/demo/peer-process.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import { BenchCluster, type BenchClusterOptions } from '../../harness/bench-cluster.ts';
import { toMetrics, warmUp } from '../../harness/warm-up.ts';
import { findCheckout } from '../../systems/rumeur-peer.ts';
import { type BenchScenario, CLUSTER_SIZE, runInterleaved } from '../core/scenario.ts';
import {
  type AppSetup,
  type AppWorkload,
  BUSY_CALLERS,
  DEFAULT_WORKLOAD,
  formatFigureName,
  listMetrics,
  PHASES,
} from './figures.ts';
import { APP_BUCKETS, type StoreSettings } from './open-stores.ts';
import { ShopLoad } from './shop.ts';
import { UserLoad } from './user-load.ts';

const APP_MAIN = fileURLToPath(new URL('app-main.ts', import.meta.url));

/** The values of one run, by metric. */
type AppMetrics = Record<string, number>;

interface AppRun extends BenchClusterOptions {
  readonly workload: AppWorkload;
  readonly durationMs: number;
}

export function defineScenario(workload: AppWorkload): BenchScenario {
  const scenario = runInterleaved(workload.scenario, async (options, { durationMs }, step) => {
    const run = { ...options, workload, durationMs };
    const isRumeur = run.variant === 'fsync' || run.variant === 'before';
    // Another system has only one setup, so its figures share a measurement.
    const otherMetrics = isRumeur ? undefined : await measureOther(run);
    const figures: Record<string, number> = {};
    for (const setup of workload.setups) {
      const isWanted = listMetrics(workload).some((metric) =>
        step.figures.includes(formatFigureName(setup, metric)),
      );
      if (!isWanted) continue;
      if (isRumeur) step.progress(setup.name);
      const metrics = otherMetrics ?? (await measureInNewFolder(run, setup));
      for (const [metric, value] of Object.entries(metrics)) figures[formatFigureName(setup, metric)] = value;
    }
    return figures;
  });
  return { ...scenario, isExtra: workload !== DEFAULT_WORKLOAD };
}

function measureOther(run: AppRun): Promise<AppMetrics> {
  if (run.variant === 'none') return measureApp(run, () => ({ kind: 'none' }));
  if (run.variant === 'bare') return measureBareMesh(run);
  const copies = run.variant === 'redis-everysec' ? 1 : CLUSTER_SIZE;
  const isTuned = run.variant === 'redis-tuned';
  return BenchCluster.with(run, copies, ({ urls }) => {
    const [url = ''] = urls;
    return measureApp(run, () => ({ kind: 'redis', url, isTuned }));
  });
}

async function measureBareMesh(run: AppRun): Promise<AppMetrics> {
  const ports = await findFreePorts(CLUSTER_SIZE);
  return measureApp(run, (position) => {
    const port = ports[position] as number;
    const neighbours = ports.filter((other) => other !== port);
    return { kind: 'bare', port, neighbours, file: join(run.dataDir, `mesh${port}`) };
  });
}

async function measureInNewFolder(run: AppRun, setup: AppSetup): Promise<AppMetrics> {
  const dataDir = await mkdtemp(join(run.dataDir, 'app-'));
  const metrics = await measureRumeur({ ...run, dataDir }, setup);
  await rm(dataDir, { recursive: true, force: true });
  return metrics;
}

async function measureRumeur(run: AppRun, { kind, hasCache }: AppSetup): Promise<AppMetrics> {
  const checkout = findCheckout(run);
  if (kind === 'client') {
    return BenchCluster.with(
      { ...run, config: { buckets: APP_BUCKETS }, asynchronousBuckets: [] },
      CLUSTER_SIZE,
      ({ urls }) => measureApp(run, () => ({ kind, checkout, hasCache, endpoints: urls })),
    );
  }
  const copies = kind === 'shared' ? 1 : CLUSTER_SIZE;
  const ports = await findFreePorts(copies);
  return measureApp(run, (position) => {
    const port = ports[position % copies] as number;
    const name = `peer${port}`;
    const config: ConfigInput = {
      name,
      port,
      peers: ports.filter((other) => other !== port),
      dataDir: join(run.dataDir, name),
      buckets: APP_BUCKETS,
      log: { level: 'silent' },
    };
    return { kind, checkout, hasCache, config };
  });
}

/** Runs the application in three processes, and always ends them. */
async function measureApp(
  run: AppRun,
  getSettings: (position: number) => StoreSettings,
): Promise<AppMetrics> {
  const apps = Array.from({ length: CLUSTER_SIZE }, (_, position) => startApp(run, getSettings(position)));
  let load: UserLoad | ShopLoad | undefined;
  try {
    const ports = await Promise.all(apps.map(readPort));
    // Redis and older builds lose the race with a redirect.
    const mustBeRight = run.variant === 'fsync';
    load = run.workload.isShop ? new ShopLoad(ports, mustBeRight) : new UserLoad(ports, run.workload.users);
    return await measureLoad(load, run.durationMs);
  } finally {
    load?.close();
    for (const app of apps) app.child.stdin?.destroy();
    await Promise.all(apps.map(({ exited }) => exited));
  }
}

async function measureLoad(load: UserLoad | ShopLoad, durationMs: number): Promise<AppMetrics> {
  const cold = await warmUp(async () => {
    const { requestsPerSecond } = await load.run(BUSY_CALLERS, PHASES.window * durationMs);
    return requestsPerSecond;
  });
  const busy = await load.run(BUSY_CALLERS, PHASES.busy * durationMs);
  const lone = await load.run(1, PHASES.lone * durationMs);
  return {
    ...toMetrics('requests/s', { cold, warm: busy.requestsPerSecond }),
    'p99 ms': busy.p99Ms,
    'lone request, p50 ms': lone.p50Ms,
    ...(busy.wrongPercent !== undefined && { 'wrong visits, %': busy.wrongPercent }),
  };
}

function startApp({ profileDir, workload }: AppRun, settings: StoreSettings): PeerProcess {
  const profile = profileDir === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profileDir];
  const args = [...profile, APP_MAIN, JSON.stringify(settings), JSON.stringify(workload)];
  return new PeerProcess(args, { stdin: 'pipe' });
}

async function readPort(app: PeerProcess): Promise<number> {
  const line = await app.firstLine;
  if (line !== undefined) return Number(line);
  const { description } = await app.exited;
  throw new Error(`a process of the application ${description}`);
}

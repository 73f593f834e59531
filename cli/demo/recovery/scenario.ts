import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { formatNumber } from '../../../src/reporting/format.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { openConnection } from '../../connection.ts';
import { colors } from '../../format/colors.ts';
import { BulkLoader } from '../../bulk-load/bulk-loader.ts';
import { createImportPipeline, ImportWriter } from '../../import-export/import-writer.ts';
import { DEFAULT_BUCKET } from '../../../src/model/base/ids.ts';
import { formatError } from '../../output.ts';
import { FORCED_EXIT_CODE } from '../../shutdown.ts';
import type { DemoCluster } from '../demo-cluster.ts';
import type { DemoProcess } from '../demo-process.ts';
import { type DataSet, loadCities } from './load-cities.ts';
import { ProgressDisplay } from './progress-display.ts';
import { type ConnectedPeer, SyncMonitor } from './sync-monitor.ts';

/** For each peer, the indexes of the seed peers that it dials at start-up. No peer uses peer4 as a seed. */
const SEEDS = [[1, 2], [0, 2], [0, 1], [1]];
const LATE_PEER_INDEX = 3;
/** When peer3 is killed and when peer4 joins, as fractions of the import's progress. */
const CRASH_AT = 0.4;
const JOIN_AT = 0.6;
const DELETE_EVERY = 1000;
const TIMEOUT_MS = 20_000;
/**
 * How long to wait before reporting a failed call. The call may have failed because a peer just died, and the
 * peer's exit is the more useful error to report.
 */
const EXIT_GRACE_MS = 500;
const MAX_LOG_LINES = 10;

export interface RecoveryOptions {
  readonly ports: readonly number[];
  readonly maxRecords: number;
  /** How long the peers may take to converge after the last write. */
  readonly syncTimeoutMs: number;
}

/**
 * Imports real data through peer1. During the import, peer3 is killed and peer4 joins. The scenario then
 * restarts peer3 and checks that all four peers converge.
 * @returns the exit code: 0 if they converged, 1 if not, 130 after Ctrl-C
 */
export async function runRecoveryScenario(cluster: DemoCluster, options: RecoveryOptions): Promise<number> {
  const scenario = new RecoveryScenario(cluster, await loadCities(options.maxRecords), options);
  const onError = async (error: Error): Promise<void> => {
    await wait(EXIT_GRACE_MS);
    const message = error instanceof RumeurError ? formatError(error) : error.message;
    cluster.end(1, `demo: ${message}`);
  };
  return cluster.run(
    () => scenario.run().then(() => cluster.end(0), onError),
    () => cluster.end(FORCED_EXIT_CODE, 'demo: interrupted; stopping all peers'),
  );
}

class RecoveryScenario {
  readonly #cluster: DemoCluster;
  readonly #data: DataSet;
  readonly #ports: readonly number[];
  readonly #display: ProgressDisplay;
  readonly #monitor: SyncMonitor;

  constructor(cluster: DemoCluster, data: DataSet, { ports, syncTimeoutMs }: RecoveryOptions) {
    this.#cluster = cluster;
    this.#data = data;
    this.#ports = ports;
    this.#display = new ProgressDisplay(data.entries.length);
    this.#monitor = new SyncMonitor(cluster, syncTimeoutMs);
    cluster.signal.addEventListener('abort', () => this.#endDisplay());
  }

  async run(): Promise<void> {
    const [peers] = await Promise.all([this.#runSteps(), this.#monitor.run(this.#display)]);
    for (const { name, process } of peers) {
      const exit = await process.stop();
      if (exit?.code !== 0) throw new Error(`${name} did not shut down cleanly: it ${exit?.description}`);
    }
  }

  async #runSteps(): Promise<ConnectedPeer[]> {
    const { entries, credit } = this.#data;
    const display = this.#display;
    const monitor = this.#monitor;
    const total = formatNumber(entries.length);
    display.print(`Four peers and ${total} cities: every write reaches every peer, despite a crash.\n`);
    const first = await this.#start(0);
    const second = await this.#start(1);
    const third = await this.#start(2);
    display.log(`writing ${total} cities through peer1`);
    let crashed: Promise<void> | undefined;
    let joined: Promise<ConnectedPeer> | undefined;
    await this.#import(first, (written) => {
      // Ignore errors here. Both promises are awaited after the import, and their errors are reported then.
      if (written >= CRASH_AT * entries.length) {
        crashed ??= this.#crash(third, written);
        crashed.catch(ignore);
      }
      if (written >= JOIN_AT * entries.length) {
        joined ??= this.#join();
        joined.catch(ignore);
      }
    });
    await crashed;
    const fourth = await (joined ?? this.#join());

    const deleted = entries.filter((_, index) => index % DELETE_EVERY === 0).map(({ key }) => key);
    await monitor.waitForKeys(entries.length, ['peer2']);
    await Promise.all(deleted.map((key) => second.client.call('delete', key)));
    display.log(`peer2 deletes ${formatNumber(deleted.length)} cities while peer3 is down`);
    const lastWriteAt = performance.now();

    const restarted = await this.#connect(third.process);
    const restartedAt = performance.now();
    const keys = formatNumber(await monitor.add(restarted));
    display.log(`peer3 restarted from its own disk with ${keys} keys`);
    await monitor.waitForKeys(entries.length - deleted.length, ['peer1', 'peer2', 'peer3', 'peer4']);
    display.log(colors.green('all four peers hold the same data'));
    await this.#verify(restarted, deleted);

    this.#endDisplay();
    const report = monitor.formatReport([
      ['peer1', lastWriteAt, 'accepted the writes'],
      ['peer2', lastWriteAt, 'replicated, deleted'],
      ['peer3', restartedAt, 'killed, restarted'],
      ['peer4', lastWriteAt, 'joined late'],
    ]);
    display.print(`\n${report}\nData: ${credit}.`);
    return [first, second, restarted, fourth];
  }

  /** Writes the config of a peer and registers its process. */
  #create(index: number): DemoProcess {
    const name = `peer${index + 1}`;
    const path = join(this.#cluster.folder, `${name}.json`);
    const peers = SEEDS[index]?.map((seed) => this.#ports[seed]);
    const config = { name, port: this.#ports[index], peers, dataDir: name, log: { level: 'warn' } };
    writeFileSync(path, JSON.stringify(config));
    const log: string[] = [];
    return this.#cluster.add(name, {
      args: [path, 'start'],
      onLog(line) {
        log.push(`  ${line}`);
        if (log.length > MAX_LOG_LINES) log.shift();
      },
      onExit: ({ description }, isExpected) => {
        if (!isExpected) this.#cluster.end(1, [`demo: ${name} ${description}`, ...log].join('\n'));
      },
    });
  }

  async #connect(process: DemoProcess): Promise<ConnectedPeer> {
    const { name } = process;
    const ready = await Promise.race([process.start(), wait(TIMEOUT_MS, undefined, { ref: false })]);
    if (!ready) throw new Error(`${name} was not ready within ${TIMEOUT_MS} ms`);
    const client = await openConnection(ready.url, TIMEOUT_MS);
    return { name, url: ready.url, process, pid: process.child?.pid, client };
  }

  async #start(index: number): Promise<ConnectedPeer> {
    const peer = await this.#connect(this.#create(index));
    await this.#monitor.add(peer);
    this.#display.log(`${peer.name} is running at ${peer.url}, pid ${peer.pid}`);
    return peer;
  }

  async #join(): Promise<ConnectedPeer> {
    const peer = await this.#connect(this.#create(LATE_PEER_INDEX));
    await this.#monitor.add(peer);
    this.#display.log(`peer4 joins at ${peer.url} with peer2 as its seed; no other config lists peer4`);
    return peer;
  }

  async #crash({ name, process, client }: ConnectedPeer, written: number): Promise<void> {
    await process.stop('SIGKILL');
    client.close();
    this.#display.log(
      colors.red(`kill -9 ${name} after ${formatNumber(written)} cities; the other peers continue`),
    );
  }

  async #import({ name, client }: ConnectedPeer, onProgress: (written: number) => void): Promise<void> {
    const pipeline = createImportPipeline(TIMEOUT_MS);
    const loader = new BulkLoader(pipeline, new ImportWriter(client, DEFAULT_BUCKET, 'lww'));
    for (const entry of this.#data.entries) {
      await loader.add([entry]);
      onProgress(loader.written);
    }
    await loader.flush();
    await pipeline.drain();
    onProgress(loader.written);
    this.#display.log(`all cities are written and on ${name}'s disk`);
  }

  /** Checks that the restarted peer has the writes and deletes that it missed. */
  async #verify({ name, client }: ConnectedPeer, deleted: readonly string[]): Promise<void> {
    const last = this.#data.entries.findLast(({ key }) => !deleted.includes(key));
    if (last !== undefined) {
      const { value } = await client.call('get', last.key, { raw: true });
      if (value !== last.value) {
        throw new Error(`${name} has the wrong value ${String(value)} for ${last.key}`);
      }
      this.#display.log(`${name} has a key that was written while it was down: ${last.key}`);
    }
    for (const key of deleted) {
      const { found } = await client.call('get', key);
      if (found) throw new Error(`${name} still holds ${key}, which was deleted`);
    }
  }

  #endDisplay(): void {
    this.#monitor.stop();
    this.#display.end();
  }
}

const ignore = (): undefined => undefined;

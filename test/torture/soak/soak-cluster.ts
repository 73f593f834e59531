import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseReadyLine, PeerProcess, type ReadyPeer } from '../../../cli/demo/peer-process.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { locateProgram } from '../tools/paths.ts';
import type { ResourceUsage } from './samples.ts';

const RETENTION_MS = 30_000;
const SAMPLE_TIMEOUT_MS = 120_000;

export interface SoakPeer extends ReadyPeer {
  readonly name: string;
  readonly process: PeerProcess;
}

/** The processes of a secure cluster. They all log to `peers.log`. */
export class SoakCluster {
  /** The peers that run from the start to the end. Every other peer dials them. */
  readonly seeds: SoakPeer[] = [];
  readonly #folder: string;
  readonly #log: number;
  readonly #processes = new Set<PeerProcess>();
  #started = 0;

  constructor(folder: string) {
    this.#folder = folder;
    this.#log = openSync(join(folder, 'peers.log'), 'a');
    writeFileSync(join(folder, 'secret'), randomBytes(32).toString('base64'), { mode: 0o600 });
  }

  /** Resolves when the new peer has synced. */
  async start(kind: 'seed' | 'permanent' | 'temporary'): Promise<SoakPeer> {
    this.#started++;
    const name = `${kind}${this.#started}`;
    const config: ConfigInput = {
      name,
      host: '127.0.0.1',
      port: 0,
      dataDir: join(this.#folder, name),
      peers: this.seeds.map(({ url }) => url),
      temporary: kind === 'temporary',
      cluster: { secretFile: join(this.#folder, 'secret') },
      buckets: { sessions: { policy: 'lww' }, visits: { policy: 'counter' } },
      gossip: { evictAfterMs: RETENTION_MS },
      audit: { files: 2 },
      log: { level: 'warn' },
    };
    const args = ['--expose-gc', locateProgram('soak/peer-main.ts'), JSON.stringify(config)];
    const process = new PeerProcess(args, { ipc: 'json', stderr: this.#log });
    this.#processes.add(process);
    const ready = parseReadyLine((await process.firstLine) ?? '');
    if (!ready) throw new Error(`${name} did not start: see peers.log`);
    const peer = { ...ready, name, process };
    if (kind === 'seed') this.seeds.push(peer);
    return peer;
  }

  /** Stops a peer and deletes its data. @throws if the peer had failed, or fails to stop cleanly */
  async destroy({ name, process }: SoakPeer, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const exit = await process.stop(signal);
    this.#processes.delete(process);
    rmSync(join(this.#folder, name), { recursive: true });
    if (exit.code !== 0 && exit.signal !== signal) throw new Error(`${name} ${exit.description}`);
  }

  readAdminToken({ name }: SoakPeer): string {
    return readFileSync(join(this.#folder, name, 'keys/admin.token'), 'utf8').trim();
  }

  async measure({ process }: SoakPeer, snapshotFile?: string): Promise<ResourceUsage> {
    const reply = once(process.child, 'message', { signal: AbortSignal.timeout(SAMPLE_TIMEOUT_MS) });
    process.child.send({ snapshotFile });
    const [usage] = (await reply) as [ResourceUsage];
    return usage;
  }

  async readTables(peer: SoakPeer): Promise<Record<string, number>> {
    const headers = { authorization: `Bearer ${this.readAdminToken(peer)}` };
    const response = await fetch(`${peer.url}/metrics`, { headers });
    const metrics = await response.text();
    const rows = [...metrics.matchAll(/^rumeur_table_size\{.*?table="(\w+)".*\} ([1-9]\d*)$/gm)];
    return Object.fromEntries(rows.map(([, table = '', size]) => [table, Number(size)]));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#processes].map((process) => process.stop('SIGKILL')));
    closeSync(this.#log);
  }
}

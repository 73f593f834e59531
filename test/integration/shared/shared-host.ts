import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PeerProcess } from '../../../cli/demo/peer-process.ts';
import type { ConfigInput, Database, OpenSharedOptions, Peer, SharedDatabase } from '../../../src/index.ts';
import { openHandle } from '../../../src/node/shared/open-handle.ts';
import type { OwnerRecord } from '../../../src/node/shared/shared-directory.ts';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

export function readOwner(dataDir: string): OwnerRecord {
  const text = readFileSync(join(dataDir, 'shared', 'owner'), 'utf8');
  return (JSON.parse(text) as { owner: OwnerRecord }).owner;
}

export async function stopWorker(worker: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (worker.kill(signal)) await once(worker, 'exit');
}

/** A data directory, and the processes that share it. */
export class SharedHost {
  readonly #fixture = new PeerFixture();
  readonly dataDir = this.#fixture.folder;
  config: ConfigInput = {
    port: 0,
    dataDir: this.dataDir,
    log: { level: 'silent' },
    buckets: { hits: { policy: 'counter' } },
  };
  readonly #workers: ChildProcess[] = [];
  readonly #databases: Database[] = [];

  configure(fields: Partial<ConfigInput>): void {
    this.config = { ...this.config, ...fields };
  }

  /** Opens the peer as a further process would, but inside the test's process. */
  async open(options: OpenSharedOptions = {}): Promise<SharedDatabase> {
    const db = await openHandle(this.config, options, new Map());
    this.#databases.push(db);
    return db;
  }

  /** Declares the counter bucket `far`, and opens another peer as its only holder. The caller closes it. */
  async openFarHolder(): Promise<Peer> {
    this.configure({ buckets: { far: { policy: 'counter', on: ['zone=far'] } } });
    const dataDir = join(this.dataDir, 'holder');
    const holder = await this.#fixture.openWith({ ...this.config, dataDir, labels: { zone: 'far' } });
    this.configure({ peers: [holder.url] });
    return holder;
  }

  async startWorker(file = 'worker.mjs'): Promise<ChildProcess> {
    const script = join(ROOT, 'test/integration/shared', file);
    const { child: worker } = new PeerProcess([script, JSON.stringify(this.config)], { ipc: 'json' });
    this.#workers.push(worker);
    await once(worker, 'message');
    return worker;
  }

  /** Ends the block of `blocking-worker.mjs`. */
  unblockWorker(): void {
    writeFileSync(join(this.dataDir, 'unblock'), '');
  }

  async remove(): Promise<void> {
    await Promise.all(this.#databases.map((db) => db.close()));
    await Promise.all(this.#workers.map((worker) => stopWorker(worker, 'SIGKILL')));
    await this.#fixture.close();
  }
}

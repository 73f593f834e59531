import { fork } from 'node:child_process';
import { once } from 'node:events';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildConfig, type LiveData } from './create-store.js';
import type { Commands } from './measured-peer.js';

/** Measurements by label. */
export type Figures = Record<string, number>;

/** The announcements that follow a join end within this time. */
const SETTLE_MS = 12_000;
const MEGABYTE = 1e6;

type Result<K extends keyof Commands> = Awaited<ReturnType<Commands[K]>>;

class PeerProcess {
  readonly #child = fork(new URL('measured-peer.js', import.meta.url), {
    execArgv: [...process.execArgv, '--expose-gc'],
  });
  readonly #exited = once(this.#child, 'exit');

  async call<K extends keyof Commands>(name: K, ...args: Parameters<Commands[K]>): Promise<Result<K>> {
    this.#child.send([name, ...args]);
    const failed = this.#exited.then(() => Promise.reject(new Error(`the peer exited during '${name}'`)));
    const [reply] = (await Promise.race([once(this.#child, 'message'), failed])) as [{ result: Result<K> }];
    return reply.result;
  }

  async stop(): Promise<void> {
    this.#child.disconnect();
    await this.#exited;
  }
}

/**
 * Starts a peer on a copy of a store, and joins an empty peer to it. Each peer is a new process.
 * @param idleMs how long to count idle traffic, or 0 to skip that
 */
export async function measureStore(store: string, data: LiveData, idleMs: number): Promise<Figures> {
  const folder = `${store}-round`;
  await rm(folder, { recursive: true, force: true });
  await cp(store, join(folder, 'seed'), { recursive: true });
  const figures: Figures = {};

  const seedSpawnedAt = performance.now();
  const seed = new PeerProcess();
  await seed.call('open', { ...buildConfig(join(folder, 'seed'), data), name: 'seed' });
  figures['start, ms'] = performance.now() - seedSpawnedAt;
  figures['start, CPU ms'] = await seed.call('readCpuMs');
  figures['heap after the start, MB'] = (await seed.call('readHeapBytes')) / MEGABYTE;

  const invitation = await seed.call('invite');
  const seedCpuMs = await seed.call('readCpuMs');
  const joinerSpawnedAt = performance.now();
  const joiner = new PeerProcess();
  await joiner.call('open', { ...buildConfig(join(folder, 'joiner'), data), name: 'joiner' });
  const openedAt = performance.now();
  await joiner.call('join', invitation);
  figures['join, ms'] = performance.now() - joinerSpawnedAt;
  figures['join without the start of the process, ms'] = performance.now() - openedAt;
  const totalCpuMs = (await seed.call('readCpuMs')) + (await joiner.call('readCpuMs'));
  figures['join, CPU ms of both peers'] = totalCpuMs - seedCpuMs;
  figures['join, MB sent'] = (await seed.call('readWireBytes')) / MEGABYTE;

  if (idleMs > 0) {
    await sleep(SETTLE_MS);
    const before = await seed.call('readWireBytes');
    await sleep(idleMs);
    const bytes = (await seed.call('readWireBytes')) - before;
    figures['idle traffic, bytes/s'] = (1000 * bytes) / idleMs;
    figures['heap of the idle seed, MB'] = (await seed.call('readHeapBytes')) / MEGABYTE;
    figures['heap of the idle new peer, MB'] = (await joiner.call('readHeapBytes')) / MEGABYTE;
    figures['get of a counter, CPU us'] = await seed.call('measureGet');
    figures['incr of a counter, CPU us'] = await seed.call('measureIncr');
  }
  await Promise.all([seed.stop(), joiner.stop()]);
  await rm(folder, { recursive: true });
  return figures;
}

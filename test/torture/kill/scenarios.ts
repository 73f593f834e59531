import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.ts';
import { drainPeer } from './drain-peer.ts';
import type { PeerSlot } from './testbed.ts';
import { findNewestSegment } from '../tools/segments.ts';
import { EXIT_SIGNAL } from './signal.ts';
import { IMPORTED, type LoadedCluster } from './loaded-cluster.ts';
import { pickWeighted } from '../../tools/pick-weighted.ts';
import { evictOldId } from './evict-old-id.ts';

const IMPORTED_KEYS = 3000;

/** A situation in which to kill a peer. */
export interface KillScenario {
  readonly name: string;
  /** Relative probability. */
  readonly weight: number;
  /** Kills the peer. May return a function to call after its restart. */
  kill(world: LoadedCluster, slot: PeerSlot, random: Random): Promise<AfterRestart | undefined>;
}

type AfterRestart = () => Promise<void>;

async function end(world: LoadedCluster, slot: PeerSlot, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  await slot.peer.kill(signal);
  world.unanswered.ended(slot.number);
}

const KILL_SCENARIOS: readonly KillScenario[] = [
  {
    name: 'under load',
    weight: 8,
    kill: async (world, slot, random) => {
      await sleep(random.integer(20, 300));
      await end(world, slot);
      return undefined;
    },
  },
  {
    name: 'exit without close',
    weight: 3,
    kill: async (world, slot, random) => {
      await sleep(random.integer(20, 200));
      await end(world, slot, EXIT_SIGNAL);
      return undefined;
    },
  },
  {
    name: 'while it starts',
    weight: 4,
    kill: async (world, slot, random) => {
      await end(world, slot);
      // The kill may come before, during or after the opening of the store.
      const starting = slot.peer.start().catch(() => undefined);
      await sleep(random.integer(50, 500));
      await end(world, slot);
      await starting;
      return undefined;
    },
  },
  { name: 'in its first sync', weight: 2, kill: firstSync },
  { name: 'in an import', weight: 2, kill: whileImporting },
  { name: 'in a compact command', weight: 2, kill: whileCompacting },
  { name: 'while it compacts itself', weight: 2, kill: whileCompactingLive },
];

/** Wipes a peer's disk, and kills the peer while it fetches all data again. */
async function firstSync(world: LoadedCluster, slot: PeerSlot, random: Random): Promise<AfterRestart> {
  const { peer } = slot;
  const old = peer.id;
  await drainPeer(world.testbed, slot);
  await end(world, slot);
  rmSync(peer.dataDir, { recursive: true });
  slot.generation++;
  world.acknowledged.delete(slot.number);
  await peer.start();
  await sleep(random.integer(0, 150));
  await end(world, slot);
  return async () => {
    const survivor = world.testbed.running.find((other) => other !== slot);
    if (!survivor) throw new Error('no other peer is running');
    await evictOldId(survivor.peer, peer, old);
  };
}

/** Kills the peer during an import, and repeats the import after the restart. */
async function whileImporting(world: LoadedCluster, slot: PeerSlot, random: Random): Promise<AfterRestart> {
  const { peer } = slot;
  const file = join(world.testbed.cluster.folder, 'import.ndjson');
  const nonce = random.uint32();
  const lines = Array.from({ length: IMPORTED_KEYS }, (_, n) =>
    JSON.stringify({ key: `i${n}`, value: `${nonce} ${n}` }),
  );
  writeFileSync(file, `${lines.join('\n')}\n`);
  const args = ['import', file, '--bucket', IMPORTED, '--mode', 'replace'] as const;
  const interrupted = peer.cli(...args);
  await sleep(random.integer(250, 700));
  await end(world, slot);
  await interrupted;
  return async () => {
    const { code, stderr } = await peer.cli(...args);
    if (code !== 0) throw new Error(`the import failed: ${stderr}`);
    const key = `i${IMPORTED_KEYS - 1}`;
    const value = await peer.value('get', key, { bucket: IMPORTED });
    if (value !== `${nonce} ${IMPORTED_KEYS - 1}`) throw new Error(`${key} is ${JSON.stringify(value)}`);
  };
}

/** Kills the peer while it compacts itself under load. */
async function whileCompactingLive(world: LoadedCluster, slot: PeerSlot, random: Random): Promise<undefined> {
  const { peer } = slot;
  const newest = findNewestSegment(peer.dataDir);
  const abort = new AbortController();
  const compacting = peer.abortableCli(abort.signal, 'compact').finally(() => abort.abort());
  while (!abort.signal.aborted && findNewestSegment(peer.dataDir) === newest) await sleep(1);
  await sleep(random.integer(0, 40));
  await end(world, slot);
  abort.abort();
  await compacting;
  return undefined;
}

/** Stops or kills the peer, runs `rumeur compact` on its store, and kills that command. */
async function whileCompacting(world: LoadedCluster, slot: PeerSlot, random: Random): Promise<undefined> {
  const { peer } = slot;
  await end(world, slot, random.float() < 0.5 ? 'SIGKILL' : 'SIGTERM');
  const newest = findNewestSegment(peer.dataDir);
  const abort = new AbortController();
  const compacting = peer.abortableCli(abort.signal, 'compact').finally(() => abort.abort());
  while (!abort.signal.aborted && findNewestSegment(peer.dataDir) === newest) await sleep(1);
  await sleep(random.integer(0, 40));
  abort.abort();
  await compacting;
  return undefined;
}

/** Picks a random scenario by weight. */
export function drawKillScenario(random: Random): KillScenario {
  return pickWeighted(KILL_SCENARIOS, random) as KillScenario;
}

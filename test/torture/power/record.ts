import { join } from 'node:path';
import { Random } from '../../../src/model/base/random.ts';
import { type ConfigInput, Peer } from '../../../src/index.ts';
import { buildKey, buildValue } from '../victim/protocol.ts';
import { filesAfter, type Files, type Recording, writeImage } from './image.ts';
import { getDurableWrites, isDelete } from './check-image.ts';
import { type DiskEvent, DiskRecorder } from './recorder.ts';

export interface RecordOptions {
  readonly folder: string;
  readonly seed: number;
  /** Number of write bursts in each run. */
  readonly bursts: readonly number[];
}

const MAX_BURST = 24;

/**
 * Runs a peer several times and records each run. Every run after the first starts from a power-loss image of
 * the previous one, and fetches the missing writes from a neighbour.
 */
export async function record({ folder, seed, bursts }: RecordOptions): Promise<Recording[]> {
  const random = Random.fromNumber(seed);
  const neighbour = await openPeer({ name: 'neighbour', storage: 'memory' });
  const recordings: Recording[] = [];
  let base: Files = new Map();
  let durable: ReadonlyMap<string, number> = new Map();
  let n = 0;
  try {
    for (const [run, count] of bursts.entries()) {
      const dataDir = join(folder, String(run));
      writeImage(base, dataDir);
      const sizes = Array.from({ length: count }, () => random.integer(1, MAX_BURST));
      const { events, end } = await recordRun({ dataDir, neighbour, base, sizes, first: n });
      const recording = { base, durable, events, first: n };
      recordings.push(recording);
      n += sizes.reduce((sum, size) => sum + size, 0);
      // Simulate the power loss only near the end of the run. A disk image from an earlier moment would lack
      // writes that the neighbour already has, so it would look like a restored backup.
      const moment = random.float() < 0.7 ? end : events.length;
      base = filesAfter(recording, moment, random);
      durable = getDurableWrites(recording, moment);
    }
  } finally {
    await neighbour.close();
  }
  return recordings;
}

interface RunOptions {
  readonly dataDir: string;
  readonly neighbour: Peer;
  readonly base: Files;
  readonly sizes: readonly number[];
  /** The number of the run's first write. */
  readonly first: number;
}

/**
 * Records one run of the peer. Returns the recorded events and `end`, which is the index of an event at which
 * the last writes were still in flight.
 */
async function recordRun({
  dataDir,
  neighbour,
  base,
  sizes,
  first,
}: RunOptions): Promise<{ events: readonly DiskEvent[]; end: number }> {
  const recorder = new DiskRecorder(base);
  const stop = recorder.start();
  try {
    const peer = await openPeer({ name: 'recorded', dataDir, peers: [neighbour.port] });
    let n = first;
    let end = 0;
    for (const size of sizes) {
      // Also write at the neighbour. This exercises the lazy flush that the recorded peer uses for remote
      // writes.
      const remoteWrite = neighbour.set(`other ${n % 7}`, buildValue(n));
      const all = Array.from({ length: size }, () => write(peer, n++, recorder.events));
      await all[0];
      end = recorder.events.length;
      await Promise.all([...all, remoteWrite]);
    }
    await peer.close();
    return { events: recorder.events, end };
  } finally {
    stop();
  }
}

const openPeer = (config: Omit<ConfigInput, 'port'>): Promise<Peer> =>
  Peer.open({ port: 0, log: { level: 'error' }, ...config });

async function write(peer: Peer, n: number, events: DiskEvent[]): Promise<void> {
  events.push({ kind: 'requested', n });
  const writing = isDelete(n) ? peer.delete(buildKey(n)) : peer.set(buildKey(n), buildValue(n));
  const { version = '' } = await writing;
  events.push({ kind: 'acked', n, version });
}

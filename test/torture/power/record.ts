import { join } from 'node:path';
import { Random } from '../../../src/model/base/random.js';
import { type ConfigInput, Peer } from '../../../src/index.js';
import { keyOf, valueOf } from '../victim/protocol.js';
import { filesAfter, type Files, type Recording, writeImage } from './image.js';
import { floorAt, isDelete } from './judge.js';
import { type DiskEvent, Recorder } from './recorder.js';

export interface RecordOptions {
  readonly folder: string;
  readonly seed: number;
  /** Waves of writes in each life. */
  readonly waves: readonly number[];
}

const MOST_WRITES = 24;

/**
 * Lets a peer live one life after the other, and records each. All but the first begin with what a loss of power has left of the one
 * before; a neighbour brings the rest.
 */
export async function record({ folder, seed, waves }: RecordOptions): Promise<Recording[]> {
  const random = Random.fromNumber(seed);
  const neighbour = await openPeer({ name: 'neighbour', storage: 'memory' });
  const recordings: Recording[] = [];
  let [base, floor]: [Files, ReadonlyMap<string, number>] = [new Map(), new Map()];
  let n = 0;
  try {
    for (const [life, count] of waves.entries()) {
      const dataDir = join(folder, String(life));
      writeImage(base, dataDir);
      const sizes = Array.from({ length: count }, () => random.integer(1, MOST_WRITES));
      const { events, end } = await live({ dataDir, neighbour, base, sizes, first: n });
      const recording = { base, floor, events, first: n };
      recordings.push(recording);
      n += sizes.reduce((sum, size) => sum + size, 0);
      // The neighbour knows all that came before: an earlier moment would be a disk that was put back.
      const moment = random.float() < 0.7 ? end : events.length;
      base = filesAfter(recording, moment, random);
      floor = floorAt(recording, moment);
    }
  } finally {
    await neighbour.close();
  }
  return recordings;
}

interface Life {
  readonly dataDir: string;
  readonly neighbour: Peer;
  readonly base: Files;
  readonly sizes: readonly number[];
  /** The number of its first write. */
  readonly first: number;
}

/** @returns what happened, and how much of it when the last writes were under way */
async function live({
  dataDir,
  neighbour,
  base,
  sizes,
  first,
}: Life): Promise<{ events: readonly DiskEvent[]; end: number }> {
  const recorder = new Recorder(base);
  const stop = recorder.start();
  try {
    const peer = await openPeer({ name: 'recorded', dataDir, peers: [neighbour.port] });
    let [n, end] = [first, 0];
    for (const size of sizes) {
      // What others have written is flushed later.
      const other = neighbour.set(`other ${n % 7}`, valueOf(n));
      const all = Array.from({ length: size }, () => write(peer, n++, recorder.events));
      await all[0];
      end = recorder.events.length;
      await Promise.all([...all, other]);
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
  events.push({ kind: 'asked', n });
  const { version = '' } = await (isDelete(n) ? peer.delete(keyOf(n)) : peer.set(keyOf(n), valueOf(n)));
  events.push({ kind: 'acked', n, version });
}

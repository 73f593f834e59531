import { MINUTE_MS } from '../../src/model/base/time-units.ts';
import { buildPeerUrl, World } from '../world.ts';
import { type BroadcastMode, buildDurablePeer, buildMeasuredSettings } from './cluster-setup.ts';
import { startTrafficMeter } from './traffic.ts';

export interface BackgroundOptions {
  readonly seed: number;
  readonly strategy: BroadcastMode;
  readonly peers: number;
  /** The writes of the whole cluster, each at a random peer. 0 measures an idle cluster. */
  readonly writesPerSecond: number;
  /** Receives the progress, from 0 to 1. */
  readonly progress?: (share: number) => void;
}

/** What one peer sends per minute, on average. */
export interface BackgroundResult {
  /** The number of messages of each type. */
  readonly messages: Readonly<Record<string, number>>;
  /** The bytes of all messages except `push`. */
  readonly backgroundBytes: number;
}

const SEED_COUNT = 3;
/** Delay between two joins, in milliseconds. */
const JOIN_MS = 250;
/** Anti-entropy and shuffles slow down in a stable cluster. They have done so after this time. */
const SETTLE_MS = 5 * MINUTE_MS;
/** Among 100 members, this is the interval of the announcements for which no peer waits. */
const MEASURED_MS = 10 * MINUTE_MS;
/** The default of real peers. Simulated peers redial sooner. */
const DIAL_BACKOFF_MS = [200, 15_000] as const;
/** The writes cycle through this many keys, because every simulated peer stores every key. */
const KEYS = 100;

/** Counts the messages of durable peers with default settings that have joined through three seeds. */
export function runBackground(options: BackgroundOptions): BackgroundResult {
  const { seed, strategy, peers, writesPerSecond, progress = () => undefined } = options;
  const world = new World(seed);
  const settings = { ...buildMeasuredSettings(world, strategy), dialBackoffMs: DIAL_BACKOFF_MS };
  const seeds = Array.from({ length: Math.min(peers, SEED_COUNT) }, (_, i) => buildPeerUrl(i));
  for (let i = 0; i < peers; i++) {
    world.addPeer({ ...buildDurablePeer(settings), peers: seeds });
    world.run(world.now + JOIN_MS);
  }
  let writes = 0;
  const write = (): void => {
    world.random.pick(world.peers)?.set(`key-${writes % KEYS}`, `value-${writes}`);
    writes++;
  };
  // An idle cluster also holds data, so its version vectors are not empty.
  write();
  const endAt = world.now + SETTLE_MS + MEASURED_MS;
  const runUntil = (time: number): void => {
    while (world.now < time) {
      for (let i = 0; i < writesPerSecond; i++) world.after((1000 * i) / writesPerSecond, write);
      world.run(world.now + 1000);
      progress(Math.min(1, world.now / endAt));
    }
  };
  runUntil(endAt - MEASURED_MS);
  const readTraffic = startTrafficMeter(world);
  runUntil(endAt);
  const { messages, bytes, pushBytes } = readTraffic();
  const peerMinutes = (peers * MEASURED_MS) / MINUTE_MS;
  const rates = Object.entries(messages).map(([type, count]) => [type, count / peerMinutes] as const);
  return { messages: Object.fromEntries(rates), backgroundBytes: (bytes - pushBytes) / peerMinutes };
}

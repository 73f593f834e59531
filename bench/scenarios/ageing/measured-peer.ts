// The child process that hosts a measured peer. It answers each `[command, argument]` with one message.
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ConfigInput, Peer } from '../../../src/index.js';
import { readOwnCpuMs } from '../../harness/cpu-time.js';
import { countWireBytes, getWireBytes } from '../../harness/wire-bytes.js';

const POLL_MS = 5;
const COUNTER_CALLS = 300;
const COUNTER_BUCKET = { bucket: 'b0' };

let peer: Peer;

async function readHashes(): Promise<string> {
  const { buckets } = await peer.status();
  return Object.values(buckets)
    .map(({ hash }) => hash)
    .sort()
    .join();
}

/** Returns the CPU time of one call, in microseconds. */
async function measureCall(call: () => Promise<unknown>): Promise<number> {
  await call();
  const before = readOwnCpuMs();
  for (let n = 0; n < COUNTER_CALLS; n++) await call();
  return (1000 * (readOwnCpuMs() - before)) / COUNTER_CALLS;
}

const commands = {
  async open(config: ConfigInput): Promise<void> {
    peer = await Peer.open(config);
  },
  async invite(): Promise<{ invitation: string; hashes: string }> {
    const { invitation } = await peer.invite();
    return { invitation, hashes: await readHashes() };
  },
  async join({ invitation, hashes }: { invitation: string; hashes: string }): Promise<void> {
    await peer.join(invitation);
    await peer.whenSynced();
    while ((await readHashes()) !== hashes) await sleep(POLL_MS);
  },
  readCpuMs: readOwnCpuMs,
  readWireBytes: getWireBytes,
  readHeapBytes(): number {
    globalThis.gc?.();
    return process.memoryUsage().heapUsed;
  },
  measureGet: () => measureCall(() => peer.get('hits', COUNTER_BUCKET)),
  measureIncr: () => measureCall(() => peer.incr('hits', 1, COUNTER_BUCKET)),
};

export type Commands = typeof commands;

countWireBytes();
process.on('message', ([name, argument]: [keyof Commands, never]) => {
  // A failure ends the process, which fails the benchmark.
  void Promise.resolve(commands[name](argument)).then((result) => process.send?.({ result }));
});
process.on('disconnect', () => process.exit(0));

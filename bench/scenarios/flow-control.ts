/** Measures bursts and faults on peer processes with default settings. It reads memory from Linux's /proc. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command, Option } from 'commander';
import { connect, type Database } from '../../src/client/connect.js';
import type { ConfigInput, Leadership } from '../../src/index.js';
import { eventually } from '../../test/tools/eventually.js';
import { Proxy } from '../../test/tools/proxy.js';
import { Cluster, type TestPeer } from '../../test/tools/test-peer.js';
import { DISK_FAULT_VARIABLE } from '../../test/torture/cluster/testbed/faulty-disk.js';

const DISK_MODULE = new URL('../../test/torture/cluster/testbed/faulty-disk.js', import.meta.url).href;
const CALLS = 100_000;
const MESSAGE_BURSTS = [
  { count: 20_000, bytes: 1_000 },
  { count: 200, bytes: 100_000 },
];
const FAILOVER_ROUNDS = 5;
const PROBE_INTERVAL_MS = 20;
const CLIENT_OPTIONS = { timeoutMs: 120_000 };

const options = new Command('npm run bench -- flow-control')
  .description('Times bursts of calls and messages, and the failover of a leader.')
  .addOption(new Option('--only <parts...>').choices(['calls', 'messages', 'kill', 'freeze', 'hung-disk']))
  .option('--build <folder>', 'run the peers of another checkout, which must be built')
  .parse()
  .opts<{ only?: string[]; build?: string }>();

const isSelected = (part: string): boolean => options.only?.includes(part) ?? true;
const print = (line: string): void => void process.stdout.write(`${line}\n`);
const getMsSince = (startedAt: number): number => Math.round(performance.now() - startedAt);
const getDiskFaultFile = ({ config }: TestPeer): string => `${config}.disk-fault`;

type ThreePeers = [TestPeer, TestPeer, TestPeer];

async function withPeers<T>(
  config: Partial<ConfigInput>,
  run: (peers: ThreePeers) => Promise<T>,
): Promise<T> {
  const cluster = new Cluster();
  try {
    for (const name of ['a', 'b', 'c']) {
      const peer = cluster.configure(name, {
        ...config,
        port: 0,
        peers: cluster.peers.map(({ url }) => url),
      });
      if (options.build) peer.build = join(resolve(options.build), 'cli.js');
      peer.flags = ['--import', DISK_MODULE];
      peer.env = { [DISK_FAULT_VARIABLE]: getDiskFaultFile(peer) };
      await peer.start();
    }
    await Promise.all(cluster.peers.map((peer) => peer.connected(2)));
    return await run(cluster.peers as ThreePeers);
  } finally {
    await cluster.stop();
  }
}

function readPeakMegabytes({ pid }: TestPeer): number {
  const match = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${String(pid)}/status`, 'utf8'));
  return Math.round(Number(match?.[1]) / 1000);
}

async function measureCalls(peer: TestPeer, db: Database): Promise<string> {
  await peer.set('probe', 1);
  const megabytesBefore = readPeakMegabytes(peer);
  const startedAt = performance.now();
  const burst = Promise.all(Array.from({ length: CALLS }, (_, index) => db.set(`key${index}`, index)));
  let slowestMs = 0;
  while (!(await Promise.race([burst, sleep(PROBE_INTERVAL_MS)]))) {
    const sentAt = performance.now();
    await peer.get('probe');
    slowestMs = Math.max(slowestMs, getMsSince(sentAt));
  }
  const elapsedMs = getMsSince(startedAt);
  await db.close();
  const memory = `peak memory of the peer from ${megabytesBefore} to ${readPeakMegabytes(peer)} MB`;
  return `${elapsedMs} ms, ${memory}, slowest read of another client ${slowestMs} ms`;
}

/** Checks the order of the messages, and returns the longest pause between two of them. */
async function readMessages(events: AsyncIterable<{ message: [number] }>, count: number): Promise<number> {
  let next = 0;
  let lastAt = Infinity;
  let longestMs = 0;
  for await (const { message } of events) {
    assert.equal(message[0], next);
    longestMs = Math.max(longestMs, getMsSince(lastAt));
    lastAt = performance.now();
    next++;
    if (next === count) break;
  }
  return longestMs;
}

async function measureMessages(
  peers: ThreePeers,
  { count, bytes }: (typeof MESSAGE_BURSTS)[number],
  frozen: 'nothing' | 'a peer' | 'a subscriber',
): Promise<string> {
  const [first, second, third] = peers;
  const healthy = frozen === 'a peer' ? [first, second] : peers;
  const subscribers = await Promise.all(healthy.map(({ url }) => connect(url)));
  const subscriptions = subscribers.map((db) => db.subscribe<[number]>('news'));
  await Promise.all(subscriptions.map(({ ready }) => ready));
  const publisher = await connect(first.url, CLIENT_OPTIONS);
  const proxy = await Proxy.to(Number(new URL(first.url).port));
  const unreachable = await connect(`127.0.0.1:${proxy.port}`);
  if (frozen === 'a subscriber') await unreachable.subscribe('news').ready;
  proxy.hold('back');
  if (frozen === 'a peer') process.kill(third.pid as number, 'SIGSTOP');

  const text = 'x'.repeat(bytes);
  const startedAt = performance.now();
  const readers = subscriptions.map((events) => readMessages(events, count));
  await Promise.all(Array.from({ length: count }, (_, index) => publisher.publish('news', [index, text])));
  const pauses = await Promise.all(readers);
  const elapsedMs = getMsSince(startedAt);
  await Promise.all([proxy, unreachable, publisher, ...subscribers].map((resource) => resource.close()));
  return `${elapsedMs} ms, longest pause ${Math.max(...pauses)} ms`;
}

const LEADER_FAULTS: Record<string, (leader: TestPeer) => void> = {
  kill: ({ pid }) => process.kill(pid as number, 'SIGKILL'),
  freeze: ({ pid }) => process.kill(pid as number, 'SIGSTOP'),
  'hung-disk': (leader) => writeFileSync(getDiskFaultFile(leader), 'hung'),
};

/** Returns the time from the fault until a new leader has committed a write. Checks that no write was lost. */
async function measureFailover(peers: ThreePeers, beginFault: (leader: TestPeer) => void): Promise<number> {
  const readLeader = async (peer: TestPeer) => ((await peer.value('voters')) as Leadership).leader?.name;
  await eventually('a leader commits', () => peers[0].set('first', 1));
  const oldLeader = await readLeader(peers[0]);
  const follower = peers.find(({ name }) => name !== oldLeader) as TestPeer;
  const acknowledged = ['first'];
  const startedAt = performance.now();
  beginFault(peers.find(({ name }) => name === oldLeader) as TestPeer);
  for (let index = 0; ; index++) {
    const { ok } = await follower.call('set', `key${index}`, 1, { timeoutMs: 100 });
    if (ok) acknowledged.push(`key${index}`);
    if (ok && (await readLeader(follower)) !== oldLeader) break;
    assert.ok(getMsSince(startedAt) < CLIENT_OPTIONS.timeoutMs, 'no other voter has taken over');
    await sleep(PROBE_INTERVAL_MS);
  }
  const elapsedMs = getMsSince(startedAt);
  for (const key of acknowledged) {
    assert.equal(await follower.value('get', key, { consistency: 'linearizable' }), 1);
  }
  return elapsedMs;
}

const CLIENTS: Record<string, (url: string) => Promise<Database>> = {
  'one URL': (url) => connect(url, CLIENT_OPTIONS),
  'a cluster client': (url) => connect({ ...CLIENT_OPTIONS, endpoints: [url], discover: false }),
};

if (isSelected('calls')) {
  for (const [name, open] of Object.entries(CLIENTS)) {
    const result = await withPeers({}, async ([peer]) => measureCalls(peer, await open(peer.url)));
    print(`${CALLS} sets through ${name}: ${result}`);
  }
}

if (isSelected('messages')) {
  for (const burst of MESSAGE_BURSTS) {
    for (const frozen of ['nothing', 'a peer', 'a subscriber'] as const) {
      const result = await withPeers({}, (peers) => measureMessages(peers, burst, frozen));
      print(`${burst.count} messages of ${burst.bytes} bytes, ${frozen} frozen: ${result}`);
    }
  }
}

for (const [name, beginFault] of Object.entries(LEADER_FAULTS)) {
  if (!isSelected(name)) continue;
  const buckets = { default: { policy: 'leader', voters: 3, forward: true } } as const;
  const times: number[] = [];
  for (let round = 0; round < FAILOVER_ROUNDS; round++) {
    times.push(await withPeers({ buckets }, (peers) => measureFailover(peers, beginFault)));
  }
  print(`failover after ${name}: ${times.sort((a, b) => a - b).join(', ')} ms`);
}

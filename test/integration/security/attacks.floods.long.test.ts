import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { Intruder, createUnknownIdentity } from '../../tools/intruder.ts';
import { Cluster } from '../../tools/test-peer.ts';
import type { Flood } from './flooder.ts';

const FLOODER = new URL('flooder.ts', import.meta.url);

let cluster: Cluster;
const peers = new PeerFixture(SECURE);
const intruder = new Intruder();
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => {
  intruder.close();
  return Promise.all([cluster.stop(), peers.close()]);
});

/**
 * Counts how many sequential writes complete in two seconds, when each waits for the other peer's
 * acknowledgement.
 */
async function countWrites(peer: Peer): Promise<number> {
  let count = 0;
  const until = performance.now() + 2000;
  while (performance.now() < until) {
    count++;
    await peer.set('count', count, { acks: 2 });
  }
  return count;
}

/**
 * Runs `act` during a flood. It first waits until the flood has used up the rate limiter's burst allowance.
 */
async function runDuringFlood<T>(flood: Flood, port: number, act: () => Promise<T>): Promise<T> {
  const child = fork(FLOODER, [flood, String(port)]);
  let tried = 0;
  child.on('message', () => tried++);
  try {
    await eventually('the flood has started', () => tried > 250);
    const result = await act();
    expect(child.exitCode).toBeNull();
    return result;
  } finally {
    if (child.kill()) await once(child, 'exit');
  }
}

/**
 * Returns the factor by which a flood slows down a member's writes. Also checks that a client at another
 * address can still connect during the flood.
 */
async function measureSlowdown(flood: Flood): Promise<number> {
  const config = {
    cluster: { secretFile: peers.write('secret', createUnknownIdentity().self) },
  };
  const { url } = await cluster.start('a', { ...config, port: 0 });
  const port = Number(new URL(url).port);
  const b = await peers.open('b', { ...config, peers: [url] });
  await eventually('the peers are linked and warmed up', () => countWrites(b));
  const before = await countWrites(b);
  const flooded = await runDuringFlood(flood, port, async () => {
    await intruder.upgrade({ port }, intruder.connect({ port }, '127.0.0.2'));
    return countWrites(b);
  });
  const after = await countWrites(b);
  const calm = (before + after) / 2;
  process.stderr.write(`${flood}: ${flooded} writes, ${calm} without\n`);
  return calm / flooded;
}

test.each<Flood>([
  'connections',
  'TLS handshakes',
  'proofs',
  'bloated claims',
  'garbage instead of a proof',
  'garbage below TLS',
  'pipelined requests',
])(
  "a flood of %s from one address at most halves a member's throughput",
  async (flood) => expect(await measureSlowdown(flood)).toBeLessThan(2),
  60_000,
);

test('silent connections are closed at every stage of the handshake', async () => {
  const a = await peers.open('a');
  const halfTls = intruder.connect(a);
  // This is the first byte of a TLS handshake record.
  halfTls.write(Uint8Array.of(0x16));
  const silent = [
    intruder.connect(a),
    halfTls,
    await intruder.upgrade(a),
    (await intruder.dial(a)).socket,
    await intruder.encrypt(intruder.connect(a)),
  ];
  const isClosed = (socket: NodeJS.ReadableStream): boolean => {
    // A socket ends only after its data has been read.
    socket.resume();
    return !socket.readable;
  };
  // Allow 45 seconds, because Node.js checks for timed-out requests only every 30 seconds.
  await eventually('all connections are closed', () => silent.every(isClosed), { withinMs: 45_000 });
}, 60_000);

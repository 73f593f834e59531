import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Peer } from '../../../src/index.js';
import { SecurePeers } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { Intruder, newcomer } from '../../tools/intruder.js';
import { Cluster } from '../../tools/peer-process.js';
import type { Flood } from './flooder.js';

const FLOODER = new URL('../../../dist/test/e2e/security/flooder.js', import.meta.url);

let cluster: Cluster;
let peers: SecurePeers;
const intruder = new Intruder();
beforeEach(() => void ([cluster, peers] = [new Cluster(), new SecurePeers()]));
afterEach(() => {
  intruder.leave();
  return Promise.all([cluster.stop(), peers.close()]);
});

/** Writes that the other peer confirms in two seconds, one after the other. */
async function writesOf(peer: Peer): Promise<number> {
  let count = 0;
  for (const until = performance.now() + 2000; performance.now() < until;)
    await peer.set('count', ++count, { acks: 2 });
  return count;
}

/** Begins when what an address may do at once is used up. */
async function during<T>(flood: Flood, port: number, act: () => Promise<T>): Promise<T> {
  const child = fork(FLOODER, [flood, String(port)]);
  let tried = 0;
  child.on('message', () => tried++);
  try {
    await eventually('the flood is high', () => tried > 250);
    const result = await act();
    expect(child.exitCode).toBeNull();
    return result;
  } finally {
    if (child.kill()) await once(child, 'exit');
  }
}

/** By what factor the writes of a member are slower. Meanwhile another address must get in. */
async function slowdownBy(flood: Flood): Promise<number> {
  const config = {
    cluster: { secretFile: peers.write('secret', newcomer().self) },
  };
  const { url } = await cluster.start('a', { ...config, port: 0 });
  const port = Number(new URL(url).port);
  const b = await peers.open('b', { ...config, peers: [url] });
  await eventually('they are linked and warm', () => writesOf(b));
  const before = await writesOf(b);
  const flooded = await during(flood, port, async () => {
    await intruder.upgrade({ port }, intruder.connect({ port }, '127.0.0.2'));
    return writesOf(b);
  });
  const calm = (before + (await writesOf(b))) / 2;
  process.stderr.write(`${flood}: ${flooded} writes, ${calm} without\n`);
  return calm / flooded;
}

test.each<Flood>([
  'connections',
  'handshakes of TLS',
  'proofs',
  'bloated claims',
  'garbage for a proof',
  'garbage below TLS',
  'requests in a row',
])(
  'a flood of %s from one address leaves a member half its speed',
  async (flood) => expect(await slowdownBy(flood)).toBeLessThan(2),
  60_000,
);

test('who stays silent is sent away, at whichever stage', async () => {
  const a = await peers.open('a');
  const halfTls = intruder.connect(a);
  halfTls.write(Uint8Array.of(0x16));
  const silent = [
    intruder.connect(a),
    halfTls,
    await intruder.upgrade(a),
    (await intruder.dial(a)).socket,
    await intruder.encrypt(intruder.connect(a)),
  ];
  // Node.js looks for requests that are overdue every 30 seconds.
  await eventually('all are ended', () => silent.every((socket) => !socket.resume().readable), {
    withinMs: 45_000,
  });
}, 60_000);

import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import { eventually } from '../../../test/tools/eventually.ts';
import { Cluster, type TestPeer } from '../../../test/tools/test-peer.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import {
  type SystemUnderTest,
  coalesceWrites,
  type LeaderConnection,
  type PendingCall,
  VOTERS,
} from './system-under-test.ts';

/** Socket.IO packet prefixes. */
const PING = '2';
const PONG = '3';
const CONNECT = '40';
const EVENT = '42';
const ACK = '43';

/**
 * Starts three peers with a leader bucket, and with their data under `parent`.
 * @param profile A directory for CPU profiles.
 * @param checkout The built checkout that the peers run. Default: this one.
 */
export async function startRumeur(
  parent: string,
  profile?: string,
  checkout?: string,
): Promise<SystemUnderTest> {
  const cluster = new Cluster(parent);
  const ports = await findFreePorts(VOTERS);
  const buckets = { default: { policy: 'leader' } } as const;
  const peers = ports.map((port, i) =>
    cluster.configure(`p${i}`, { port, peers: ports.filter((other) => other !== port), buckets }),
  );
  const stop = async (): Promise<void> => {
    // Use SIGTERM, because a process that gets SIGKILL does not write its CPU profile.
    await Promise.all(peers.map((peer) => peer.kill('SIGTERM')));
    await cluster.stop();
  };
  try {
    if (profile !== undefined) {
      for (const peer of peers) peer.flags = ['--cpu-prof', `--cpu-prof-dir=${profile}`];
    }
    if (checkout !== undefined) {
      for (const peer of peers) peer.build = join(checkout, 'cli.js');
    }
    await Promise.all(peers.map((peer) => peer.start()));
    await Promise.all(peers.map((peer) => peer.connected(VOTERS - 1)));
    const port = await eventually('one peer leads all leader buckets', async () => {
      const isLeader = await Promise.all(peers.map(leadsAllBuckets));
      // `eventually` retries while the result is 0.
      return ports.find((_, i) => isLeader[i]) ?? 0;
    });
    return { connect: () => connectTo(port), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function leadsAllBuckets(peer: TestPeer): Promise<boolean> {
  const { buckets } = await peer.status();
  const leaderships = Object.values(buckets).flatMap(({ leadership }) => leadership ?? []);
  return leaderships.every(({ role }) => role === 'leader');
}

/** Connects over Socket.IO. Packets are encoded by hand, like the gRPC frames for etcd. */
async function connectTo(port: number): Promise<LeaderConnection> {
  const tcp = connect(port, '127.0.0.1');
  const socket = new WebSocket(`ws://127.0.0.1:${port}/socket.io/?EIO=4&transport=websocket`, {
    createConnection: () => tcp,
  });
  await once(socket, 'message');
  socket.send(CONNECT);
  await once(socket, 'message');
  const waiting = new Map<number, PendingCall>();
  const fail = (error: Error): void => waiting.forEach(({ reject }) => reject(error));
  socket.on('error', fail).on('close', () => fail(new Error('connection closed')));
  socket.on('message', (bytes: Buffer) => {
    const text = bytes.toString();
    // A ping may carry a number.
    if (text.startsWith(PING)) {
      socket.send(PONG);
      return;
    }
    if (!text.includes('[{"ok":true')) {
      fail(new Error(text));
      return;
    }
    // An ack has the form `43<id>[...]`, and `parseInt` stops at the bracket.
    const id = parseInt(text.slice(ACK.length));
    waiting.get(id)?.resolve(bytes);
    waiting.delete(id);
  });
  let calls = 0;
  const emit = (packet: string): Promise<Buffer> => {
    coalesceWrites(tcp);
    calls++;
    socket.send(`${EVENT}${calls}${packet}`);
    return new Promise((resolve, reject) => waiting.set(calls, { resolve, reject }));
  };
  return {
    set: (key, json) => emit(`["set","${key}",${json}]`),
    // Without the option, the base commit of a comparison might read its own copy.
    get: (key) => emit(`["get","${key}",{"consistency":"linearizable"}]`),
    close: () => socket.terminate(),
  };
}

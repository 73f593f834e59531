import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';

const cluster = new Cluster();
const sockets: Socket[] = [];
afterEach(() => {
  for (const socket of sockets) socket.destroy();
  return cluster.stop();
});

test('a peer warns once, and names the limit, when it closes the connections of a crowded address', async () => {
  const peer = await cluster.start('a', {
    port: 0,
    security: { mode: 'required' },
    limits: { connectionsPerAddress: 1 },
  });
  function open(): Socket {
    const socket = connect(Number(new URL(peer.url).port), '127.0.0.1');
    sockets.push(socket);
    return socket;
  }
  await once(open(), 'connect');
  await once(open(), 'close');
  await once(open(), 'close');

  await eventually('the peer has warned', () => peer.log.includes('request-refused'));
  const warnings = peer.log.split('\n').filter((line) => line.includes('request-refused'));
  expect(warnings).toHaveLength(1);
  expect(warnings[0]).toContain('127.0.0.1');
  expect(warnings[0]).toContain('limits.connectionsPerAddress');
});

import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server } from 'socket.io';
import { connect } from '../../../src/client/connect.js';
import { CLIENTS_PATH, LIMITS_EVENT } from '../../../src/contract/client-handshake.js';
import { PROBE_EVENT } from '../../../src/contract/cluster-handshake.js';
import { eventually } from '../../tools/eventually.js';

const VALID = {
  id: 'a',
  identity: { name: 'c', peerIds: ['a'] },
  clockMs: 0,
  isServing: true,
  known: 1,
  reachable: 1,
  leaders: {},
};
/** Arithmetic and comparisons throw on this value. */
const NOT_A_NUMBER = { toString: 0 };

test.each([
  { peers: 7 },
  { peers: [null] },
  { leaders: { b: null } },
  { leaders: { b: { id: 'a', term: NOT_A_NUMBER } } },
  { reachable: NOT_A_NUMBER },
])('a report with %j fails its endpoint, not the process of the client', async (fields) => {
  let report: object = VALID;
  const server = createServer().listen(0, '127.0.0.1');
  const io = new Server(server, { path: CLIENTS_PATH });
  io.on('connection', (socket) => {
    socket.on(PROBE_EVENT, (_listsPeers, ack: (reply: object) => void) => ack({ ok: true, value: report }));
    socket.emit(LIMITS_EVENT, {});
  });
  await once(server, 'listening');
  const db = await connect({ endpoints: [`127.0.0.1:${(server.address() as AddressInfo).port}`] });
  try {
    report = { ...VALID, ...fields };
    const error = await eventually('the endpoint is down', async () => (await db.endpoints())[0]?.error);
    expect(error?.message).toContain('invalid report');
  } finally {
    await db.close();
    await io.close();
  }
});

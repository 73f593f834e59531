import { afterEach, expect, test } from '@jest/globals';
import { execFile, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ROOT } from '../../../tools/markdown.ts';
import { NODE } from '../../../tools/test-peer.ts';
import { AdapterFixture, MODES, PATIENT_MS, waitForCount } from './fixture.ts';

const SERVER = fileURLToPath(new URL('server-main.mjs', import.meta.url));
const HOUR_MS = 3_600_000;
const fixture = new AdapterFixture();
afterEach(() => fixture.close());

test.each(MODES)('requests in flight complete when a server is killed, %s', async (mode) => {
  const peer = await fixture.openPeer();
  const [a, b] = await fixture.startServers([peer, await fixture.connect(peer.url)]);
  const { client, socket } = await fixture.addClient(b);
  client.on('ask', (ack: (response: string) => void) => ack('client'));
  b.io.on('ask', (ack: (response: string) => void) => ack('server'));
  const child = spawn(NODE, [SERVER, mode, peer.url], { stdio: 'inherit' });
  fixture.defer(() => child.kill('SIGKILL'));
  await waitForCount([a], 3);
  a.io.serverSideEmit('freeze');
  const inFlight = Promise.all([
    a.io.fetchSockets(),
    a.io.serverSideEmitWithAck('ask'),
    a.io.timeout(PATIENT_MS).emitWithAck('ask'),
  ]);
  child.kill('SIGKILL');
  const [sockets, serverAcks, clientAcks] = (await inFlight) as unknown[];
  expect(sockets).toMatchObject([{ id: socket.id }]);
  expect(serverAcks).toEqual(['server']);
  expect(clientAcks).toEqual(['client']);
  expect(await a.io.fetchSockets()).toHaveLength(1);
  await waitForCount([a, b], 2);
});

test.each(['plain', 'cluster'])(
  'the process exits after close, although the peer of its %s client is gone',
  async (kind) => {
    const target = kind === 'plain' ? 'peer.url' : `{ endpoints: [peer.url], timeoutMs: ${HOUR_MS} }`;
    const program = `
    import { createServer } from 'node:http';
    import { setTimeout as sleep } from 'node:timers/promises';
    import { Peer } from 'rumeur';
    import { connect } from 'rumeur/client';
    import { createAdapter } from 'rumeur/socket.io';
    import { Server } from 'socket.io';
    const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
    await peer.set('socket.io/silent', 0);
    const db = await connect(${target});
    const io = new Server(createServer(), { adapter: createAdapter(db, { timeoutMs: ${HOUR_MS} }) });
    while ((await peer.keys().toArray()).length < 2) await sleep(10);
    io.serverSideEmit('unheard', () => {});
    await peer.close();
    await io.close();
    await db.close();
    console.log('closed');`;
    const args = ['--input-type=module', '--eval', program];
    const { stdout } = await promisify(execFile)(NODE, args, { cwd: ROOT, timeout: PATIENT_MS });
    expect(stdout).toBe('closed\n');
  },
);

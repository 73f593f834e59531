import { afterEach, expect, test } from '@jest/globals';
import { Server } from 'socket.io';
import type { RumeurError } from '../../../../src/index.ts';
import { createAdapter } from '../../../../src/integrations/socket-io/create-adapter.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { AdapterFixture, readNames } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new AdapterFixture();
const peers = new PeerFixture();
afterEach(() => fixture.close().finally(() => peers.close()));

test('a job closes without an error although its last events take longer to send than timeoutMs', async () => {
  const timeoutMs = 4000;
  const bytesPerSecond = 200_000;
  const text = 'x'.repeat((1.5 * timeoutMs * bytesPerSecond) / 1000);
  const peer = await fixture.openPeer();
  const [server] = await fixture.startServers([peer]);
  const client = await fixture.addClient(server);
  const proxy = peers.track(await Proxy.to(peer.port));
  const db = await fixture.connect(`127.0.0.1:${proxy.port}`, { timeoutMs: 30_000 });
  const errors: RumeurError[] = [];
  const io = new Server({
    adapter: createAdapter(db, { timeoutMs, onError: (error) => errors.push(error) }),
  });
  await eventually('the job knows the server', async () => (await io.of('/').adapter.serverCount()) === 2);

  proxy.bytesPerSecond = bytesPerSecond;
  io.emit('text', text);
  io.emit('end');
  await io.close();
  expect(errors).toEqual([]);
  expect(await readNames(client)).toEqual(['text']);
});

test('a job whose session closes leaves the group, and reports only a later event', async () => {
  const peer = await fixture.openPeer();
  const session = peer.session();
  const errors: RumeurError[] = [];
  const io = new Server({ adapter: createAdapter(session, { onError: (error) => errors.push(error) }) });
  const hasKey = async () => !(await peer.keys({ prefix: 'socket.io/' }).next()).done;
  await eventually('the job has joined', hasKey);
  await session.close();
  expect(await hasKey()).toBe(false);
  expect(errors).toEqual([]);
  io.emit('late');
  await eventually('the loss is reported', () => errors.length > 0);
  expect(errors).toMatchObject([{ code: 'CLOSED' }]);
});

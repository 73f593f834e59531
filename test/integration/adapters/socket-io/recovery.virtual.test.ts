import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { Database } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import {
  AdapterFixture,
  MODES,
  readNames,
  readUntilEnd,
  type TestClient,
  type TestServer,
  waitForCount,
} from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const RECOVERY = { connectionStateRecovery: { skipMiddlewares: false } };

describe.each(MODES)('connection state recovery, %s', (mode) => {
  const shared = new AdapterFixture();
  const fixture = new AdapterFixture();
  let dbs: [Database, Database, Database];
  let a: TestServer;
  let b: TestServer;
  let c: TestServer;
  let run = 0;
  let name = '';

  beforeAll(async () => {
    dbs = await shared.openDatabases(mode);
  });
  afterAll(() => shared.close());
  afterEach(() => fixture.close());
  beforeEach(async () => {
    run++;
    name = `run${run}`;
    [a, b, c] = await fixture.startServers(dbs, RECOVERY, { name });
  });

  /** Returns what the client would send when it reconnects, after it has received one more event. */
  async function readAuth({ client, socket }: TestClient): Promise<{ pid: string; offset: string }> {
    const offset = await new Promise<string>((resolve) => {
      client.once('mark', resolve);
      socket.emit('mark');
    });
    return { pid: (client as unknown as { _pid: string })._pid, offset };
  }

  async function cut({ client, socket }: TestClient): Promise<void> {
    client.io.engine.close();
    await eventually('the server notices the disconnection', () => socket.disconnected);
  }

  async function addDisconnected(server: TestServer): Promise<object> {
    const client = await fixture.addClient(server);
    const auth = await readAuth(client);
    await cut(client);
    return auth;
  }

  const isRecovered = async (server: TestServer, auth: object, nsp = '/'): Promise<boolean> =>
    (await fixture.addClient(server, nsp, auth)).socket.recovered;

  test('another server restores the session and sends exactly the missed events', async () => {
    const before = await fixture.addClient(a);
    await before.socket.join('red');
    before.socket.data = { avatar: Buffer.of(1) };
    c.io.emit('end');
    await readUntilEnd(before);
    const auth = await readAuth(before);
    before.socket.emit('in flight', Buffer.of(2));
    await cut(before);
    a.io.local.emit('local');
    await a.io.fetchSockets();
    c.io.to('red').emit('red');
    c.io.to('blue').emit('blue');
    c.io.except('red').emit('not red');
    c.io.local.emit('local elsewhere');
    c.io.volatile.emit('volatile');
    c.io.of('/other').emit('other namespace');
    c.io.to(before.socket.id).emit('direct');
    const after = await fixture.addClient(b, '/', auth);
    expect(after.socket).toMatchObject({ recovered: true, id: before.socket.id });
    expect(after.socket.data).toEqual(before.socket.data);
    expect(after.socket.rooms.has('red')).toBe(true);
    b.io.emit('end');
    const events = await readUntilEnd(after);
    expect(events.map(([event]) => event)).toEqual(['in flight', 'local', 'red', 'direct']);
    const [, inFlightArgument] = events[0] ?? [];
    expect(inFlightArgument).toEqual(Buffer.of(2));
  });

  test('a real client recovers repeatedly, and misses nothing that is sent during a middleware', async () => {
    const first = await fixture.addClient(a);
    await readAuth(first);
    a.io.use((_socket, next) => {
      a.io.emit('middleware');
      next();
    });
    for (let round = 0; round < 2; round++) {
      const currentSocket = a.io.sockets.sockets.get(first.socket.id) ?? first.socket;
      await cut({ ...first, socket: currentSocket });
      await eventually('the client notices the disconnection', () => first.client.disconnected);
      first.events.length = 0;
      b.io.emit('missed');
      const eventsAtConnect = await new Promise<number>((resolve) => {
        first.client.once('connect', () => resolve(first.events.length));
        first.client.connect();
      });
      expect(eventsAtConnect).toBe(2);
      a.io.emit('end');
      expect(first.client.recovered).toBe(true);
      expect(await readNames(first)).toEqual(['missed', 'middleware']);
    }
  });

  test('sessions survive a rolling restart', async () => {
    c.io.emit('old');
    await c.io.close();
    const fresh = await fixture.startServer(dbs[2], RECOVERY, { name });
    await waitForCount([a, b, fresh], 3);
    await fresh.io.fetchSockets();
    const auth = await readAuth(await fixture.addClient(fresh));
    await fresh.io.close();
    b.io.emit('missed');
    const after = await fixture.addClient(a, '/', auth);
    a.io.emit('end');
    expect(after.socket.recovered).toBe(true);
    expect(await readNames(after)).toEqual(['missed']);
  });

  test('a wrong id, offset or namespace is refused, and a session is restored only once', async () => {
    const auth = await addDisconnected(a);
    b.io.of('/other');
    expect(await isRecovered(b, { ...auth, pid: 'unknown' })).toBe(false);
    expect(await isRecovered(b, { ...auth, offset: 'unknown' })).toBe(false);
    expect(await isRecovered(b, auth, '/other')).toBe(false);
    expect(await isRecovered(b, auth)).toBe(true);
    expect(await isRecovered(c, auth)).toBe(false);
  });

  test('a server that started after the disconnection never claims a session with a gap', async () => {
    const auth = await addDisconnected(a);
    // A server also receives the messages of the moment before its start, if they are still in transit.
    await a.io.fetchSockets();
    c.io.emit('missed');
    const late = await fixture.startServer(dbs[0], RECOVERY, { name });
    await waitForCount([late], 4);
    const after = await fixture.addClient(late, '/', auth);
    late.io.emit('end');
    const expected = after.socket.recovered ? ['missed'] : [];
    expect(await readNames(after)).toEqual(expected);
  });

  test('a session is refused if one missed event is unavailable', async () => {
    const auth = await addDisconnected(a);
    c.io.emit('too large for other servers', 'x'.repeat(2 ** 24));
    expect(await isRecovered(b, auth)).toBe(false);
  });

  test('a session is refused if too many events were sent to the dead connection', async () => {
    const before = await fixture.addClient(a);
    const auth = await readAuth(before);
    for (let i = 0; i < 256; i++) before.socket.emit('in flight');
    await cut(before);
    expect(await isRecovered(b, auth)).toBe(false);
  });

  test('a session is refused after a server has left without a goodbye', async () => {
    const auth = await addDisconnected(a);
    await a.io.fetchSockets();
    await dbs[1].set(`${name}/crashed`, 0);
    await waitForCount([b], 4);
    await dbs[1].delete(`${name}/crashed`);
    await waitForCount([b], 3);
    expect(await isRecovered(b, auth)).toBe(false);
  });

  test('a session is refused if a server left before the dead connection was noticed', async () => {
    const dead = await fixture.addClient(a);
    const alive = await fixture.addClient(a);
    const auth = await readAuth(dead);
    await dbs[0].set(`${name}/crashed`, 0);
    await waitForCount([a, b], 4);
    await dbs[0].delete(`${name}/crashed`);
    await waitForCount([a, b], 3);
    dead.socket.emit('in flight');
    const laterAuth = await readAuth(alive);
    await Promise.all([dead, alive].map(cut));
    expect(await isRecovered(b, auth)).toBe(false);
    expect(await isRecovered(b, laterAuth)).toBe(true);
  });

  test('an expired session is refused', async () => {
    const options = { connectionStateRecovery: { maxDisconnectionDuration: 0 } };
    const [server] = await fixture.startServers([dbs[0]], options, { name: `${name}-short` });
    const auth = await addDisconnected(server);
    expect(await isRecovered(server, auth)).toBe(false);
  });
});

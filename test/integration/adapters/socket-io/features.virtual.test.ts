import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { Decoder, Encoder } from 'socket.io-parser';
import type { Database } from '../../../../src/index.ts';
import { createAdapter } from '../../../../src/integrations/socket-io/create-adapter.ts';
import { eventually } from '../../../tools/eventually.ts';
import {
  AdapterFixture,
  MODES,
  PATIENT_MS,
  readNames,
  readUntilEnd,
  type TestClient,
  type TestServer,
  waitForCount,
} from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

type Ack = (response: unknown) => void;

describe.each(MODES)('the Socket.IO adapter, %s', (mode) => {
  const shared = new AdapterFixture();
  const fixture = new AdapterFixture();
  let dbs: [Database, Database, Database];
  let a: TestServer;
  let b: TestServer;
  let c: TestServer;
  let ann: TestClient;
  let bob: TestClient;
  let cy: TestClient;
  let run = 0;
  let name = '';
  const readAll = (): Promise<unknown[][]> => Promise.all([ann, bob, cy].map(readNames));

  beforeAll(async () => {
    dbs = await shared.openDatabases(mode);
  });
  afterAll(() => shared.close());
  afterEach(() => fixture.close());
  beforeEach(async () => {
    run++;
    name = `run${run}`;
    [a, b, c] = await fixture.startServers(dbs, { cleanupEmptyChildNamespaces: true }, { name });
    [ann, bob, cy] = await Promise.all([fixture.addClient(a), fixture.addClient(b), fixture.addClient(c)]);
  });

  test('a broadcast respects rooms, exceptions and the local flag', async () => {
    await bob.socket.join(['red', 'blue']);
    await cy.socket.join('blue');
    a.io.emit('all');
    a.io.to('red').emit('red');
    a.io.to(['red', 'blue']).emit('either');
    a.io.except('red').emit('not red');
    a.io.to(cy.socket.id).emit('direct');
    ann.socket.broadcast.emit('others');
    a.io.local.emit('local');
    ann.socket.emit('own');
    a.io.emit('end');
    expect(await readAll()).toEqual([
      ['all', 'not red', 'local', 'own'],
      ['all', 'red', 'either', 'others'],
      ['all', 'either', 'not red', 'direct', 'others'],
    ]);
    expect([a, b, c].flatMap(({ errors }) => errors)).toEqual([]);
  });

  test('a volatile broadcast skips only the clients that are not writable', async () => {
    await eventually('the client is writable', () => bob.socket.conn.transport.writable);
    cy.socket.conn.transport.writable = false;
    a.io.volatile.emit('volatile');
    await a.io.fetchSockets();
    cy.socket.conn.transport.writable = true;
    a.io.emit('end');
    const [, atBob, atCy] = await readAll();
    expect(atBob).toEqual(['volatile']);
    expect(atCy).toEqual([]);
  });

  test('a client of another server receives the same values as a local client', async () => {
    const bytes = Uint8Array.of(0, 1, 2, 255);
    const value = { text: 'b\n"é😀', date: new Date(0), list: [undefined, NaN] };
    a.io.emit('json', value);
    a.io.emit('binary', Buffer.from(bytes), { ...value, nested: [bytes.subarray(1), bytes.buffer] });
    // Some frames of this message end inside a surrogate pair.
    a.io.emit('long', '😀x'.repeat(20_000));
    value.text = 'changed after emit';
    a.io.emit('end');
    const local = await readUntilEnd(ann);
    const [, firstBinaryArgument] = local[1] ?? [];
    expect(firstBinaryArgument).toEqual(Buffer.from(bytes));
    expect(await readUntilEnd(bob)).toEqual(local);
  });

  test('outgoing listeners and a custom parser see the events of other servers', async () => {
    const outgoing: unknown[] = [];
    bob.socket.onAnyOutgoing((...event: unknown[]) => outgoing.push(event));
    a.io.emit('end', { n: 1 });
    await readUntilEnd(bob);
    expect(outgoing).toEqual([['end', { n: 1 }]]);
    const replacer = (_name: string, value: unknown): unknown => (value === 1 ? 'one' : value);
    class ReplacingEncoder extends Encoder {
      constructor() {
        super(replacer);
      }
    }
    const parser = { Decoder, Encoder: ReplacingEncoder };
    const [sender, receiver] = await fixture.startServers(
      [dbs[0], dbs[1]],
      { parser },
      { name: `${name}-parser` },
    );
    const client = await fixture.addClient(receiver);
    sender.io.emit('number', 1);
    sender.io.emit('end');
    expect(await readUntilEnd(client)).toEqual([['number', 'one']]);
  });

  test('a broadcast collects the acknowledgements of all clients', async () => {
    const second = await fixture.addClient(b);
    for (const [i, { client }] of [ann, bob, cy, second].entries()) {
      client.on('ask', (ack: Ack) => ack(Buffer.of(i)));
    }
    const responses = (await a.io.timeout(PATIENT_MS).emitWithAck('ask')) as Buffer[];
    expect(responses.map(([byte]) => byte).sort()).toEqual([0, 1, 2, 3]);
    expect(await a.io.to('empty').timeout(PATIENT_MS).emitWithAck('ask')).toEqual([]);
    expect(await a.io.local.timeout(PATIENT_MS).emitWithAck('ask')).toEqual([Buffer.of(0)]);
  });

  test('a request times out if a client or a server does not respond', async () => {
    for (const { client } of [ann, bob]) client.on('ask', (ack: Ack) => ack(1));
    await expect(a.io.timeout(50).emitWithAck('ask')).rejects.toThrow('timed out');
    const errors: unknown[] = [];
    const server = await fixture.startServer(
      dbs[0],
      {},
      { name, timeoutMs: 50, onError: (e) => errors.push(e) },
    );
    await waitForCount([server], 4);
    await expect(server.io.serverSideEmitWithAck('unheard')).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  test('fetchSockets returns sockets that can be used', async () => {
    bob.socket.data = { user: 'bob', avatar: Buffer.of(7) };
    await bob.socket.join('red');
    expect(await a.io.fetchSockets()).toHaveLength(3);
    expect(await a.io.local.fetchSockets()).toEqual([ann.socket]);
    const [found, ...others] = await a.io.in('red').fetchSockets();
    expect(others).toEqual([]);
    expect(found).toMatchObject({ id: bob.socket.id, handshake: { issued: bob.socket.handshake.issued } });
    expect(found?.data).toEqual(bob.socket.data);
    expect(found?.rooms).toEqual(bob.socket.rooms);
    bob.client.on('ask', (ack: Ack) => ack('yes'));
    expect(await found?.timeout(PATIENT_MS).emitWithAck('ask')).toBe('yes');
  });

  test('concurrent requests of different servers get their own responses', async () => {
    const find = async ({ io }: TestServer, { socket }: TestClient): Promise<string[]> =>
      (await io.in(socket.id).fetchSockets()).map(({ id }) => id);
    const found = await Promise.all([find(a, bob), find(b, cy), find(c, ann)]);
    expect(found).toEqual([bob, cy, ann].map(({ socket }) => [socket.id]));
  });

  test('socketsJoin and socketsLeave take effect before the next broadcast', async () => {
    a.io.except(cy.socket.id).socketsJoin('red');
    a.io.to('red').emit('joined');
    a.io.local.socketsLeave('red');
    a.io.to('red').emit('left locally');
    a.io.socketsLeave('red');
    a.io.to('red').emit('left');
    a.io.emit('end');
    expect(await readAll()).toEqual([['joined'], ['joined', 'left locally'], []]);
  });

  test('disconnectSockets takes effect after the previous broadcast', async () => {
    a.io.emit('end');
    a.io.except(cy.socket.id).disconnectSockets(true);
    await readAll();
    await eventually(
      'two clients are disconnected',
      () => ann.client.disconnected && bob.client.disconnected,
    );
    const remaining = await a.io.fetchSockets();
    expect(remaining.map(({ id }) => id)).toEqual([cy.socket.id]);
  });

  test('serverSideEmit reaches the other servers, with or without acknowledgements', async () => {
    const heard: string[] = [];
    for (const [label, { io }] of Object.entries({ a, b, c })) {
      io.on('note', (text: string) => heard.push(label + text));
      io.on('ask', (text: string, ack: Ack) => ack(label + text));
    }
    a.io.serverSideEmit('note', '!');
    const responses = (await a.io.serverSideEmitWithAck('ask', '?')) as string[];
    expect(responses.sort()).toEqual(['b?', 'c?']);
    expect(heard.sort()).toEqual(['b!', 'c!']);
  });

  test('namespaces are separate, and a server that lacks one does not delay a request', async () => {
    for (const { io } of [a, b, c]) io.of(/^\/team-\d$/);
    const first = await fixture.addClient(a, '/team-1');
    const second = await fixture.addClient(b, '/team-1');
    const team = a.io.of('/team-1');
    for (const { client } of [first, second]) client.on('ask', (ack: Ack) => ack(1));
    b.io.of('/team-1').on('ask', (ack: Ack) => ack('b'));
    expect(await team.timeout(PATIENT_MS).emitWithAck('ask')).toEqual([1, 1]);
    expect(await team.serverSideEmitWithAck('ask')).toEqual(['b']);
    a.io.emit('end');
    team.emit('end');
    expect(await readNames(second)).toEqual(['ask']);
    expect(await readNames(bob)).toEqual([]);
    second.client.close();
    await eventually('the empty namespace is removed', () => !b.io._nsps.has('/team-1'));
    expect(await team.fetchSockets()).toEqual([first.socket]);
    expect(await a.io.fetchSockets()).toHaveLength(3);
  });

  test('a server that closes delivers its last messages and removes its key', async () => {
    c.io.emit('end');
    await c.io.close();
    await readUntilEnd(ann);
    expect(await a.io.fetchSockets()).toHaveLength(2);
    await waitForCount([a, b], 2);
    expect(await dbs[2].keys({ prefix: `${name}/` }).toArray()).toHaveLength(2);
    expect(c.errors).toEqual([]);
  });

  test('a message that cannot be sent and a listener that throws are reported', async () => {
    b.io.on('fail', () => {
      throw new Error('listener failed');
    });
    a.io.serverSideEmit('bigint', 1n);
    a.io.serverSideEmit('huge', 'x'.repeat(2 ** 24));
    a.io.serverSideEmit('fail');
    for (const junk of [null, 7, { from: 'x', frame: { seq: 'x' } }]) await dbs[1].publish(name, junk);
    a.io.emit('end');
    await readAll();
    expect(a.errors.map(({ code }) => code)).toEqual(['VALUE_INVALID', 'TOO_LARGE']);
    expect(b.errors.map(({ message }) => message)).toEqual(['listener failed']);
  });

  test('invalid arguments are rejected', () => {
    for (const options of [{ name: 'a*' }, { timeoutMs: 0 }, { key: 'x' }]) {
      expect(() => createAdapter(dbs[0], options)).toThrow(/option/);
    }
    expect(() => createAdapter({} as never)).toThrow('must be a database');
  });
});

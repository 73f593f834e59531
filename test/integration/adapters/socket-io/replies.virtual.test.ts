import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { ServerOptions } from 'socket.io';
import { eventually } from '../../../tools/eventually.ts';
import { AdapterFixture, CLONING_PARSER, PATIENT_MS, readUntilEnd, waitForCount } from './fixture.ts';
import { show } from './scenario.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

type Ack = (response: unknown) => void;

const fixture = new AdapterFixture();
afterEach(() => fixture.close());

async function startPair(options: Partial<ServerOptions> = {}, timeoutMs = PATIENT_MS) {
  const peer = await fixture.openPeer();
  return fixture.startServers([peer, peer], options, { timeoutMs });
}

const circular: Record<string, unknown> = {};
circular['self'] = circular;

describe('a request fails with the real error', () => {
  test('if socket.data is circular', async () => {
    const [a, b] = await startPair();
    const { socket } = await fixture.addClient(b);
    socket.data = { timer: circular };
    await expect(a.io.fetchSockets()).rejects.toThrow('circular reference at sockets.0.data.timer.self');
  });

  test.each([
    ['VALUE_INVALID', circular],
    ['TOO_LARGE', 'x'.repeat(2 ** 24)],
  ])('if it or its response cannot be sent: %s', async (code, value) => {
    const [a, b] = await startPair();
    b.io.on('ask', (ack: Ack) => ack(value));
    await expect(a.io.serverSideEmitWithAck('tell', value)).rejects.toMatchObject({ code });
    await expect(a.io.serverSideEmitWithAck('ask')).rejects.toMatchObject({ code, responses: [] });
  });

  test('if the listener throws', async () => {
    const [a, b] = await startPair();
    b.io.on('ask', () => {
      throw new Error('listener failed');
    });
    await expect(a.io.serverSideEmitWithAck('ask')).rejects.toThrow('listener failed');
  });
});

test('an acknowledgement that cannot be forwarded is reported at the sender of the broadcast', async () => {
  const [a, b] = await startPair({ parser: CLONING_PARSER });
  const { client } = await fixture.addClient(b);
  client.on('ask', (ack: Ack) => ack(circular));
  await eventually('the sender reports the failure', async () => {
    await expect(a.io.timeout(200).emitWithAck('ask')).rejects.toThrow('timed out');
    return a.errors.some(({ code }) => code === 'VALUE_INVALID');
  });
});

test('a timeout has the wording of the Redis adapter', async () => {
  const [a] = await startPair({}, 50);
  const message = 'timeout reached: only 0 responses received out of 1';
  await expect(a.io.serverSideEmitWithAck('unheard')).rejects.toMatchObject({ code: 'TIMEOUT', message });
});

describe('values', () => {
  test('of other classes reach the local parser intact, and other servers as a copy', async () => {
    class Color {
      toJSON(): string {
        return 'red';
      }
    }
    const [a, b] = await startPair({ parser: CLONING_PARSER });
    const remote = await fixture.addClient(b);
    const encode = jest.spyOn(a.io.encoder, 'encode');
    const color = new Color();
    a.io.emit('color', color);
    a.io.emit('end');
    await a.io.to('nobody').timeout(PATIENT_MS).emitWithAck('ask', color);
    const encoded = encode.mock.calls.map(([packet]): unknown => packet.data);
    expect(encoded).toStrictEqual([['color', color], ['end'], ['ask', color]]);
    expect(await readUntilEnd(remote)).toEqual([['color', 'red']]);
  });

  test('that are objects do not name the room of their JSON form at any server', async () => {
    const [a, b] = await startPair({ parser: CLONING_PARSER });
    const clients = [await fixture.addClient(a), await fixture.addClient(b)];
    const id = { toJSON: () => 'red' };
    a.io.socketsJoin('red');
    a.io.to(id as never).emit('to an object');
    a.io.emit('end');
    for (const client of clients) expect(await readUntilEnd(client)).toEqual([]);
  });

  test('in socket.data may be errors, and may occur twice', async () => {
    const [a, b] = await startPair();
    const { socket } = await fixture.addClient(b);
    const error = Object.assign(new Error('denied'), { status: 403 });
    socket.data = [error, error];
    const [found] = await a.io.fetchSockets();
    expect(found?.data).toEqual([error, error]);
    expect(found?.data).toHaveProperty('1.status', 403);
  });

  test('reach a server that has another parser', async () => {
    const peer = await fixture.openPeer();
    const a = await fixture.startServer(peer);
    const b = await fixture.startServer(peer, { parser: CLONING_PARSER });
    await waitForCount([a, b], 2);
    const client = await fixture.addClient(b);
    a.io.emit('number', 1);
    a.io.emit('end');
    expect(await readUntilEnd(client)).toEqual([['number', 1]]);
  });

  test('keep their types in a recovered session and in its missed events', async () => {
    const [a, b] = await startPair({ parser: CLONING_PARSER, connectionStateRecovery: {} });
    const value = { since: new Date(5), roles: new Set(['admin']), id: 1n };
    const { client, socket } = await fixture.addClient(a);
    socket.data = value;
    socket.emit('mark');
    const offset = await new Promise((resolve) => client.once('mark', resolve));
    client.io.engine.close();
    await eventually('the server notices the disconnection', () => socket.disconnected);
    a.io.emit('missed', value);
    const pid = Reflect.get(client, '_pid') as string;
    const after = await fixture.addClient(b, '/', { pid, offset });
    expect(show(after.socket.data)).toBe(show(value));
    const [, missedValue] = after.events[0] ?? [];
    expect(show(missedValue)).toBe(show(value));
  });
});

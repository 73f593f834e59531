import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { networkInterfaces } from 'node:os';
import { Server as SocketIoServer } from 'socket.io';
import { io } from 'socket.io-client';
import { WebSocket, WebSocketServer } from 'ws';
import { Peer, type AttachedServerConfig } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';
import { cli } from '../tools/peer-process.js';

/** The program whose server is shared: an app that answers everything, and a WebSocket server that takes every upgrade. */
let server: Server;
let sockets: WebSocketServer;
const open: Peer[] = [];
beforeEach(() => {
  server = createServer((request, response) => response.end(`the app at ${request.url}`));
  sockets = new WebSocketServer({ server });
  sockets.on('connection', (socket) => socket.send('the app'));
});
afterEach(async () => {
  await Promise.all(open.splice(0).map((peer) => peer.close()));
  sockets.close();
  server.closeAllConnections();
  server.close();
});

async function share(config: Omit<AttachedServerConfig, 'server'> = {}): Promise<Peer> {
  const peer = await Peer.open({ storage: 'memory', log: { level: 'silent' }, ...config, server });
  open.push(peer);
  return peer;
}

async function listen(host?: string): Promise<string> {
  await once(server.listen(0, host), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const ask = async (url: string, init: RequestInit = {}): Promise<[status: number, text: string]> => {
  const answer = await fetch(`http://${url}`, init);
  return [answer.status, await answer.text()];
};

describe('a peer that shares the server of a program', () => {
  test('is reached by clients, by HTTP and by other peers, also if the server listens only later', async () => {
    const other = await Peer.open({ port: 0, log: { level: 'silent' } });
    open.push(other);
    const peer = await share({ name: 'shared', peers: [other.url] });
    expect([peer.port, peer.url]).toEqual([0, '']);
    const host = await listen();
    expect(peer.url).toBe(`http://${host}`);
    await eventually('the other one is told where to dial it', async () =>
      (await other.getPeers()).some(({ url }) => url === peer.url),
    );

    expect((await ask(`${host}/rumeur/key/Ville`, { method: 'PUT', body: 'Lyon' }))[0]).toBe(200);
    expect(await ask(`${host}/rumeur/key/Ville?raw`)).toEqual([200, 'Lyon']);
    expect((await ask(`${host}/rumeur/openapi.json`))[1]).toContain(`"url":"http://${host}/rumeur"`);
    const client = io(`http://${host}`, { path: '/rumeur/socket.io/' });
    expect(await client.emitWithAck('get', 'Ville')).toMatchObject({ ok: true, value: 'Lyon' });
    client.disconnect();

    const third = await Peer.open({ port: 0, peers: [peer.url], log: { level: 'silent' } });
    open.push(third);
    await third.whenSynced();
    expect(await third.get('Ville')).toBe('Lyon');
  });

  test.each(['before', 'after'])(
    "keeps the program's own Socket.IO working, attached %s the peer",
    async (order) => {
      sockets.close();
      const attach = (): SocketIoServer => {
        const own = new SocketIoServer(server);
        own.on('connection', (socket) => {
          socket.on('get', (_key: string, reply: (text: string) => void) => reply('app: get'));
        });
        return own;
      };
      const early = order === 'before' ? attach() : undefined;
      const peer = await share();
      const app = early ?? attach();
      const url = `http://${await listen()}`;
      await peer.set('session', 'secret');
      for (const transport of ['polling', 'websocket']) {
        const options = { transports: [transport], forceNew: true };
        const [chat, database] = [io(url, options), io(url, { ...options, path: '/rumeur/socket.io/' })];
        expect(await chat.emitWithAck('get', 'session')).toBe('app: get');
        expect(await database.emitWithAck('get', 'session')).toMatchObject({ value: 'secret' });
        chat.disconnect();
        database.disconnect();
      }
      for (const address of [url, `${url}/rumeur/`])
        expect(await cli(['--url', address, 'get', 'session'])).toMatchObject({
          code: 0,
          stdout: 'secret\n',
        });
      await app.close();
    },
  );

  test('documents its own paths', async () => {
    const host = await listen();
    await share();
    const [, greeting] = await ask(`${host}/rumeur/`);
    expect(greeting).toContain(`io("http://${host}", { path: "/rumeur/socket.io/" })`);
    expect(greeting).toContain(`Other peers name http://${host} in`);
    expect((await ask(`${host}/rumeur/asyncapi.json`))[1]).toContain('"pathname":"/rumeur/socket.io"');
    expect((await ask(`${host}/rumeur/docs`))[1]).not.toContain('href="/');
    expect((await ask(`${host}/rumeur/socket.io/socket.io.js`))[1]).toContain('Socket.IO v4');
  });

  test('leaves everything else to the program, and its server as it was found', async () => {
    const found = server.eventNames().map((name) => [name, server.listeners(name)]);
    const host = await listen();
    const peer = await share();
    for (const path of ['/', '/key/Ville', '/status', '/rumeur', '/socket.io/'])
      expect(await ask(host + path)).toEqual([200, `the app at ${path}`]);
    const socket = new WebSocket(`ws://${host}/own`);
    expect(String((await once(socket, 'message'))[0])).toBe('the app');

    const feed = await fetch(`http://${host}/rumeur/changes?since=start`);
    expect(feed.status).toBe(200);
    await Promise.all([peer.close(), feed.text().catch(() => undefined)]);
    expect(server.eventNames().map((name) => [name, server.listeners(name)])).toEqual(found);
    expect(Object.hasOwn(server, 'emit')).toBe(false);
    expect(await ask(`${host}/rumeur/status`)).toEqual([200, 'the app at /rumeur/status']);
    expect(socket.readyState).toBe(WebSocket.OPEN);
    socket.close();
  });

  test('has the guard before what is its own, and lets other machines in only if it is told to', async () => {
    const host = await listen();
    const peer = await share();
    const foreign = { headers: { origin: 'http://evil.example' } };
    expect((await ask(`${host}/rumeur/status`, foreign))[0]).toBe(403);
    expect((await ask(`${host}/rumeur/socket.io/?EIO=4&transport=polling`, foreign))[0]).toBe(403);
    expect((await ask(host, foreign))[0]).toBe(200);

    const outer = Object.values(networkInterfaces())
      .flatMap((addresses = []) => addresses)
      .find(({ internal, family }) => !internal && family === 'IPv4');
    if (!outer) return;
    const fromAfar = `${outer.address}:${peer.port}`;
    expect(await ask(fromAfar)).toEqual([200, 'the app at /']);
    expect((await ask(`${fromAfar}/rumeur/status`))[1]).toContain('nobody has to log in');
    await peer.close();
    await share({ security: { mode: 'off' } });
    expect((await ask(`${fromAfar}/rumeur/status`))[0]).toBe(200);
  });

  test('is one, and has no port of its own', async () => {
    await share({ name: 'one' });
    await expect(share({ name: 'two' })).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(share({ port: 3001 } as object)).rejects.toThrow(/port: found beside a server/);
    const app = Object.assign(() => undefined, { listen: () => undefined });
    await expect(Peer.open({ server: app as never })).rejects.toThrow(/expected a server of node:http/);
  });
});

test('an upgrade that nobody takes is refused, where only the peer knows upgrades', async () => {
  sockets.close();
  server.removeAllListeners('upgrade');
  const host = await listen();
  await share();
  const socket = new WebSocket(`ws://${host}/nowhere`);
  const [, answer] = (await once(socket, 'unexpected-response')) as [unknown, { statusCode: number }];
  expect(answer.statusCode).toBe(404);
  await eventually('it is over', () => socket.readyState !== WebSocket.OPEN);
});

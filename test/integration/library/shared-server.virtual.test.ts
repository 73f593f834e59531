import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request as httpRequest, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { networkInterfaces } from 'node:os';
import { text } from 'node:stream/consumers';
import { Server as SocketIoServer } from 'socket.io';
import { io } from 'socket.io-client';
import { WebSocket, WebSocketServer } from 'ws';
import { Peer, type AttachedServerConfig } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli } from '../../tools/test-peer.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();

/**
 * The host application: an HTTP server that responds to every request, and a WebSocket server that accepts
 * every upgrade.
 */
let server: Server;
let sockets: WebSocketServer;
beforeEach(() => {
  server = createServer((request, response) => response.end(`the app at ${request.url}`));
  sockets = new WebSocketServer({ server });
  sockets.on('connection', (socket) => socket.send('the app'));
});
afterEach(async () => {
  await fixture.close();
  sockets.close();
  server.closeAllConnections();
  server.close();
});

/** These tests are about routing. See private-by-default.test.ts for the credentials. */
function share(config: Omit<AttachedServerConfig, 'server'> = {}): Promise<Peer> {
  return fixture.openWith({ storage: 'memory', security: { mode: 'off' }, ...config, server });
}

async function listen(host?: string): Promise<string> {
  await once(server.listen(0, host), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const fetchText = async (url: string, init: RequestInit = {}): Promise<[status: number, text: string]> => {
  const response = await fetch(`http://${url}`, init);
  return [response.status, await response.text()];
};

async function fetchStatus(url: string, init?: RequestInit): Promise<number> {
  const [status] = await fetchText(url, init);
  return status;
}

async function fetchBody(url: string): Promise<string> {
  const [, body] = await fetchText(url);
  return body;
}

describe("a peer that shares an application's HTTP server", () => {
  test('serves Socket.IO, HTTP and other peers, even if the server starts listening later', async () => {
    const other = await fixture.openWith();
    const peer = await share({ name: 'shared', peers: [other.url] });
    expect(peer.port).toBe(0);
    expect(peer.url).toBe('');
    const host = await listen('127.0.0.1');
    expect(peer.url).toBe(`http://${host}`);
    await eventually('the other peer learns its address', async () =>
      (await other.getPeers()).some(({ url }) => url === peer.url),
    );

    expect(await fetchStatus(`${host}/rumeur/key/city`, { method: 'PUT', body: 'Lyon' })).toBe(200);
    expect(await fetchText(`${host}/rumeur/key/city?raw`)).toEqual([200, 'Lyon']);
    expect(await fetchBody(`${host}/rumeur/openapi.json`)).toContain(`"url":"http://${host}/rumeur"`);
    const client = io(`http://${host}`, { path: '/rumeur/socket.io/' });
    expect(await client.emitWithAck('get', 'city')).toMatchObject({ ok: true, value: 'Lyon' });
    client.disconnect();

    const third = await fixture.openWith({ peers: [peer.url] });
    await third.whenReady();
    expect(await third.get('city')).toBe('Lyon');
  });

  test.each(['before', 'after'])(
    "keeps the application's own Socket.IO server working when that is attached %s the peer",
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
        const chat = io(url, options);
        const database = io(url, { ...options, path: '/rumeur/socket.io/' });
        expect(await chat.emitWithAck('get', 'session')).toBe('app: get');
        expect(await database.emitWithAck('get', 'session')).toMatchObject({ value: 'secret' });
        chat.disconnect();
        database.disconnect();
      }
      for (const address of [url, `${url}/rumeur/`]) {
        expect(await cli(['--url', address, 'get', 'session'])).toMatchObject({
          code: 0,
          stdout: 'secret\n',
        });
      }
      await app.close();
    },
  );

  test('documents its own paths', async () => {
    const host = await listen();
    await share();
    const [, greeting] = await fetchText(`${host}/rumeur/`);
    expect(greeting).toContain(`io("http://${host}", { path: "/rumeur/socket.io/" })`);
    expect(greeting).toContain(`Other peers list http://${host} in`);
    expect(await fetchBody(`${host}/rumeur/asyncapi.json`)).toContain('"pathname":"/rumeur/socket.io"');
    expect(await fetchBody(`${host}/rumeur/docs`)).not.toContain('href="/');
    expect(await fetchBody(`${host}/rumeur/socket.io/socket.io.js`)).toContain('Socket.IO v4');
  });

  test('leaves other paths to the application, and restores the server on close', async () => {
    const listListeners = (): unknown[] => server.eventNames().map((name) => [name, server.listeners(name)]);
    const listenersBefore = listListeners();
    const host = await listen();
    const peer = await share();
    for (const path of ['/', '/key/city', '/status', '/rumeur', '/socket.io/']) {
      expect(await fetchText(host + path)).toEqual([200, `the app at ${path}`]);
    }
    const socket = new WebSocket(`ws://${host}/own`);
    const [message] = (await once(socket, 'message')) as [Buffer];
    expect(String(message)).toBe('the app');

    const feed = await fetch(`http://${host}/rumeur/changes?since=start`);
    expect(feed.status).toBe(200);
    await Promise.all([peer.close(), feed.text().catch(() => undefined)]);
    expect(listListeners()).toEqual(listenersBefore);
    expect(Object.hasOwn(server, 'emit')).toBe(false);
    expect(await fetchText(`${host}/rumeur/status`)).toEqual([200, 'the app at /rumeur/status']);
    expect(socket.readyState).toBe(WebSocket.OPEN);
    socket.close();
  });

  test('checks access only on its own paths', async () => {
    const host = await listen();
    await share();
    const foreign = { headers: { origin: 'http://evil.example' } };
    expect(await fetchStatus(`${host}/rumeur/status`, foreign)).toBe(403);
    expect(await fetchStatus(`${host}/rumeur/socket.io/?EIO=4&transport=polling`, foreign)).toBe(403);
    expect(await fetchStatus(host, foreign)).toBe(200);
  });

  const outer = Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .find(({ internal, family }) => !internal && family === 'IPv4');
  const testWithNetwork = outer ? test : test.skip;
  testWithNetwork('asks for a token at every address, unless security is explicitly off', async () => {
    await listen();
    const peer = await share({ security: {}, dataDir: fixture.folder });
    const remoteHost = `${outer?.address}:${peer.port}`;
    expect(await fetchText(remoteHost)).toEqual([200, 'the app at /']);
    expect(await fetchStatus(`${remoteHost}/rumeur/status`)).toBe(401);
    await peer.close();
    await share();
    expect(await fetchStatus(`${remoteHost}/rumeur/status`)).toBe(200);
  });

  test('rejects a second peer, a port option and an invalid server', async () => {
    await share({ name: 'one' });
    await expect(share({ name: 'two' })).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(share({ port: 3001 } as object)).rejects.toThrow(
      /port: not allowed together with the "server" option/,
    );
    // Like an Express application, this is a function with a `listen` method, but not a server.
    const app = Object.assign(() => undefined, { listen: () => undefined });
    // eslint-disable-next-line no-restricted-properties -- opening is the subject
    await expect(Peer.open({ server: app as never })).rejects.toThrow(/expected a server of node:http/);
  });
});

describe('an offer to upgrade', () => {
  /** Sends a body together with the offer, and returns the body of the response. */
  async function putWithOffer(url: string, upgrade: string): Promise<string> {
    const headers = { connection: 'Upgrade', upgrade, 'content-type': 'text/plain' };
    const request = httpRequest(`http://${url}`, { method: 'PUT', headers }).end('Lyon');
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    return text(response);
  }

  test.each(['h2c', 'websocket'])(
    'to %s is ignored by the peer if the request has a body',
    async (protocol) => {
      const host = await listen();
      const peer = await share();
      await putWithOffer(`${host}/rumeur/key/city`, protocol);
      expect(await peer.get('city')).toBe('Lyon');
    },
  );

  test('reaches an application without an upgrade listener as a request, as it does without a peer', async () => {
    sockets.close();
    server.removeAllListeners('upgrade');
    const host = await listen();
    await share();
    expect(await putWithOffer(`${host}/page`, 'h2c')).toBe('the app at /page');
    const socket = new WebSocket(`ws://${host}/nowhere`);
    const [, response] = (await once(socket, 'unexpected-response')) as [unknown, IncomingMessage];
    expect(await text(response)).toBe('the app at /nowhere');
  });

  test("is left to the application's own callback, except on the paths of the peer", async () => {
    const refuse = (): boolean => false;
    Object.assign(server, { shouldUpgradeCallback: refuse });
    const host = await listen();
    const peer = await share();
    expect(await putWithOffer(`${host}/page`, 'websocket')).toBe('the app at /page');
    const client = io(`http://${host}`, { path: '/rumeur/socket.io/', transports: ['websocket'] });
    expect(await client.emitWithAck('get', 'city')).toMatchObject({ ok: true });
    client.disconnect();
    await peer.close();
    expect(server).toHaveProperty('shouldUpgradeCallback', refuse);
  });
});

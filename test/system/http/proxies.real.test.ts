import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect as connectClient } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { CLIENTS_PATH } from '../../../src/net/url-paths.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { requireProgram } from '../../tools/programs.ts';
import { connect, callForValue } from '../../tools/socket-client.ts';
import type { Terminal } from '../../tools/terminal.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { readProxyConfigs, startProxy } from './start-proxy.ts';

const BEHIND_PROXY = { trustedProxies: ['127.0.0.1'] };

const fixture = new PeerFixture();
afterEach(() => fixture.close());

describe.each(['nginx', 'haproxy'] as const)(
  '%s with the configuration from docs/guides/deploy.md',
  (name) => {
    const peers = new PeerFixture(SECURE);
    let one: Peer;
    let two: Peer;
    let proxy: Terminal;
    let port = 0;
    let token = '';

    beforeAll(async () => {
      one = await peers.open('one', BEHIND_PROXY);
      two = await peers.openInvited('two', one, BEHIND_PROXY);
      // A linked peer counts towards `all` only once its member record has arrived.
      await Promise.all([one, two].map((peer) => peer.set('ready', true, { acks: 2 })));
      ({ token } = await one.createToken('app', { grants: ['read,write default:*', 'read @cluster:*'] }));
      [port = 0] = await findFreePorts(1);
      const pem = peers.write('proxy.pem', `${peers.read(one, 'certificate')}\n${peers.read(one, 'key')}\n`);
      const [documented = ''] = readProxyConfigs(name);
      const config = documented
        .replace(/:?443 ssl/, `127.0.0.1:${port} ssl`)
        .replace(/:300([12])\b/g, (_, n) => {
          const peer = n === '1' ? one : two;
          return `:${peer.port}`;
        })
        .replaceAll('/etc/ssl/rumeur.pem', pem);
      proxy = startProxy(name, config, peers);
      await eventually('both peers accept the token through the proxy', async () => {
        if (proxy.child.exitCode !== null) throw new Error(proxy.text);
        const responses = [await send('GET', '/status'), await send('GET', '/status')];
        return responses.every(({ status }) => status === 200);
      });
    });
    afterAll(() => peers.close());

    async function open(
      method: string,
      path: string,
      body?: string,
      more: OutgoingHttpHeaders = {},
    ): Promise<IncomingMessage> {
      const headers = { host: 'db.example', authorization: `Bearer ${token}`, ...more };
      const options = {
        host: '127.0.0.1',
        port,
        method,
        path,
        headers,
        agent: false,
        rejectUnauthorized: false,
      };
      const sent = request(options).on('error', () => undefined);
      const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage];
      return response;
    }

    async function send(...args: Parameters<typeof open>): Promise<{ status: number; body: string }> {
      const response = await open(...args);
      return { status: response.statusCode ?? 0, body: await text(response) };
    }

    test('passes keys unchanged', async () => {
      for (const key of ['a//b/../c', 'café 100%', 'a?b#c']) {
        expect((await send('PUT', `/key/${encodeURIComponent(key)}?acks=all`, '1')).status).toBe(200);
        expect(await two.get(key)).toBe(1);
      }
    });

    test('passes the largest value, and rejects a larger body with 413', async () => {
      const makeValue = (bytes: number): string => `"${'x'.repeat(bytes - 2)}"`;
      expect((await send('PUT', '/key/large', makeValue(2 ** 23))).status).toBe(200);
      for (const bytes of [9e6, 20e6, 20e6, 20e6]) {
        const { status } = await send('PUT', '/key/large', makeValue(bytes), { connection: 'keep-alive' });
        expect(status).toBe(413);
      }
    });

    test('rejects a large body without a valid token with 401', async () => {
      const headers = { authorization: 'Bearer wrong', connection: 'keep-alive' };
      expect((await send('PUT', '/key/large', '1'.repeat(2 ** 20), headers)).status).toBe(401);
    });

    test('streams changes without buffering, and keeps an idle stream alive', async () => {
      const streams = await Promise.all(
        ['text/event-stream', 'application/x-ndjson'].map(async (accept) => {
          const response = await open('GET', '/changes?prefix=live', undefined, { accept });
          const stream = { response, text: '' };
          response.on('data', (chunk) => (stream.text += String(chunk))).on('error', () => undefined);
          return stream;
        }),
      );
      await one.set('live', 'now');
      await eventually('the change arrives', () => streams.every((stream) => stream.text.includes('"now"')), {
        withinMs: 5000,
      });
      const countHeartbeats = (stream: { text: string }): number =>
        stream.text.split(/up-?to-?date/i).length - 1;
      await eventually('a heartbeat arrives', () => streams.every((stream) => countHeartbeats(stream) >= 2), {
        withinMs: 25_000,
      });
      for (const { response } of streams) response.destroy();
    });

    test('passes Socket.IO over a WebSocket', async () => {
      const options = { transports: ['websocket'], auth: { token }, rejectUnauthorized: false };
      const socket = await connect(`https://127.0.0.1:${port}`, options);
      await callForValue(socket, 'set', 'socket', 1);
      expect(await callForValue(socket, 'get', 'socket')).toBe(1);
      socket.disconnect();
    });

    test('keeps a console login at its peer, until the logout', async () => {
      const response = await open('POST', '/login');
      const { proof } = JSON.parse(await text(response)) as { proof: string };
      const [cookie] = String(response.headers['set-cookie']).split(';');
      const openConsole = () =>
        connect(`https://127.0.0.1:${port}`, {
          path: CLIENTS_PATH,
          transports: ['websocket'],
          auth: { proof },
          extraHeaders: { cookie: `theme=dark; ${cookie}` },
          rejectUnauthorized: false,
        });
      for (let i = 0; i < 4; i++) {
        const socket = fixture.track(await openConsole());
        expect(await callForValue(socket, 'get', 'ready')).toBe(true);
      }
      await send('POST', '/logout', proof);
      await expect(openConsole()).rejects.toMatchObject({ data: { code: 'UNAUTHENTICATED' } });
    });

    test('balances the other requests of that address', async () => {
      const names = new Set<string>();
      for (let i = 0; i < 4; i++) {
        const { body } = await send('GET', '/status');
        names.add((JSON.parse(body) as { name: string }).name);
      }
      expect(names).toEqual(new Set(['one', 'two']));
    });

    test('keeps serving while each peer restarts in turn', async () => {
      // HAProxy has run several health checks on both peers by now, and all of them must have passed.
      expect(proxy.text).not.toContain('is DOWN');
      const endpoints = [`https://127.0.0.1:${port}`];
      const tls = { ca: peers.read(one, 'certificate') };
      const db = fixture.track(await connectClient({ endpoints, discover: false, token, tls }));
      for (const peer of [one, two]) {
        const config = { ...BEHIND_PROXY, port: peer.port };
        await peer.close();
        for (let i = 0; i < 4; i++) expect((await send('PUT', '/key/restart', '1')).status).toBe(200);
        expect(await db.get('ready')).toBe(true);
        // The proxy must have noticed the first stop, because it may then avoid that peer for too long.
        if (name === 'haproxy') await proxy.waitForOutput('peer1 is DOWN');
        const restarted = await peers.open(peer.name, config);
        await restarted.whenReady({ timeoutMs: 30_000 });
        if (name === 'haproxy') await proxy.waitForOutput('peer1 is UP');
      }
    });

    test('repeats a PUT, but not a POST, that a stopping peer has refused', async () => {
      const stopping = peers.peers.at(-1) as Peer;
      const { port: stoppingPort } = stopping;
      await stopping.close();
      // This server stays in the short state between the last successful health check and the exit.
      const refused: unknown[] = [];
      const server = createServer(({ method, url }, response) => {
        if (url !== '/readyz') refused.push(method);
        response.writeHead(url === '/readyz' ? 200 : 503, { connection: 'close' }).end();
      });
      await once(fixture.track(server).listen(stoppingPort, '127.0.0.1'), 'listening');
      await eventually('a POST fails', async () => (await send('POST', '/topics/a', '1')).status === 503);
      for (let i = 0; i < 4; i++) expect((await send('PUT', '/key/retried', '1')).status).toBe(200);
      expect(refused).toContain('PUT');
    });
  },
);

test('three peers that each have a proxy address link again after each restart', async () => {
  await using peers = new PeerFixture({ ...SECURE, ...BEHIND_PROXY });
  const ports = await findFreePorts(6);
  const proxyUrls = ports.slice(3).map((port) => `https://127.0.0.1:${port}`);
  const buildConfig = (i: number) => ({ port: ports[i] ?? 0, advertise: proxyUrls[i] ?? '' });
  const first = await peers.open('one', buildConfig(0));
  const pem = peers.write('proxy.pem', `${peers.read(first, 'certificate')}\n${peers.read(first, 'key')}\n`);
  const [, location = ''] = readProxyConfigs('nginx');
  const servers = proxyUrls.map(
    (url, i) => `server {
      listen ${new URL(url).host} ssl; ssl_certificate ${pem}; ssl_certificate_key ${pem};
      ${location.replace('3001', String(ports[i]))}
    }`,
  );
  startProxy('nginx', servers.join('\n'), peers);
  // nginx also answers plain HTTP on a TLS port, with an error.
  await eventually('nginx listens', () => fetch(`http://127.0.0.1:${ports[3]}`, { method: 'HEAD' }));
  const second = await peers.openInvited('two', first, buildConfig(1));
  const third = await peers.openInvited('three', first, buildConfig(2));
  const running = [first, second, third];
  await waitUntilLinked(...running);
  for (const [i, peer] of running.entries()) {
    await peer.close();
    const restarted = await peers.open(peer.name, buildConfig(i));
    running[i] = restarted;
    await waitUntilLinked(...running);
    await restarted.set('restarted', i, { acks: 3 });
    const urls = (await restarted.getPeers()).map(({ url }) => url);
    expect(new Set(urls)).toEqual(new Set(proxyUrls.toSpliced(i, 1)));
  }
});

test('promtool accepts the metrics and the alert rules', async () => {
  const config = { storage: 'memory' } as const;
  const peer = await fixture.openWith(config);
  const other = await fixture.openWith({ ...config, name: 'other', peers: [peer.url] });
  try {
    const scrape = async (): Promise<string> => (await fetch(`${peer.url}/metrics`)).text();
    await scrape();
    await other.set('k', 1);
    await fetch(`${peer.url}/key/k?acks=2`, { method: 'PUT', body: '1' });
    const run = (args: string[], input = ''): unknown => {
      const { status, stderr } = spawnSync(requireProgram('promtool'), args, { input, encoding: 'utf8' });
      return { status, stderr };
    };
    expect(run(['check', 'metrics'], await scrape())).toEqual({ status: 0, stderr: '' });
    expect(run(['check', 'rules', join(ROOT, 'docs/monitoring/alerts.yml')])).toEqual({
      status: 0,
      stderr: '',
    });
  } finally {
    await Promise.all([peer.close(), other.close()]);
  }
});

test('promtool accepts the Prometheus config of the guide', () => {
  const blocks = parseCodeBlocks(readPage('docs/guides/monitoring.md'));
  const config = blocks.find(({ language }) => language === 'yaml')?.text ?? '';
  expect(config).toContain('job_name: rumeur');
  const args = ['check', 'config', '--syntax-only', fixture.write('prometheus.yml', config)];
  const { status, stderr } = spawnSync(requireProgram('promtool'), args, { encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});

import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Peer } from '../../../src/index.js';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.js';
import { eventually } from '../../tools/eventually.js';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.js';
import { findFreePorts } from '../../tools/ports.js';
import { requireProgram } from '../../tools/programs.js';
import { connect, callForValue } from '../../tools/socket-client.js';

/**
 * One function per proxy. Each writes the given configuration to a file, and returns the arguments that run
 * the proxy in the foreground.
 */
const LAUNCHERS = {
  nginx(peers: PeerFixture, config: string): string[] {
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (kind) => `${kind}_temp_path ${peers.folder}/${kind};`,
    );
    const main = `daemon off; master_process off; pid ${peers.folder}/pid; events {}`;
    const file = peers.write('nginx.conf', `${main} http { access_log off; ${paths.join(' ')}\n${config} }`);
    return ['-e', 'stderr', '-c', file];
  },
  haproxy: (peers: PeerFixture, config: string): string[] => [
    '-db',
    '-f',
    peers.write('haproxy.cfg', `global\n  maxconn 100\n${config.trimEnd()}\n`),
  ],
};

const fixture = new PeerFixture();
afterEach(() => fixture.close());

describe.each(['nginx', 'haproxy'] as const)(
  '%s with the configuration from docs/guides/proxies.md',
  (name) => {
    const peers = new PeerFixture(SECURE);
    let one: Peer;
    let two: Peer;
    let proxy: ChildProcess | undefined;
    let port = 0;
    let token = '';
    let log = '';

    beforeAll(async () => {
      one = await peers.open('one', { trustedProxies: ['127.0.0.1'] });
      two = await peers.openInvited('two', one, { trustedProxies: ['127.0.0.1'] });
      // A linked peer counts towards `all` only once its member record has arrived.
      await Promise.all([one, two].map((peer) => peer.set('ready', true, { acks: 2 })));
      ({ token } = await one.createToken('app', { grants: ['read,write default:*', 'read @cluster:*'] }));
      [port = 0] = await findFreePorts(1);
      const pem = peers.write('proxy.pem', `${peers.read(one, 'certificate')}\n${peers.read(one, 'key')}\n`);
      const blocks = parseCodeBlocks(readPage('docs/guides/proxies.md'));
      const documented = blocks.find(({ language }) => language === name)?.text ?? '';
      const config = documented
        .replace(/:?443 ssl/, `127.0.0.1:${port} ssl`)
        .replace(/:300([12])\b/g, (_, n) => {
          const peer = n === '1' ? one : two;
          return `:${peer.port}`;
        })
        .replaceAll('/etc/ssl/rumeur.pem', pem);
      proxy = spawn(requireProgram(name), LAUNCHERS[name](peers, config), {
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      proxy.stderr?.on('data', (chunk) => (log += String(chunk)));
      await eventually('both peers accept the token through the proxy', async () => {
        if (proxy?.exitCode !== null) throw new Error(log);
        const responses = [await send('GET', '/status'), await send('GET', '/status')];
        return responses.every(({ status }) => status === 200);
      });
    });
    afterAll(async () => {
      if (proxy?.kill('SIGKILL') === true) await once(proxy, 'exit');
      await peers.close();
    });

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
      expect((await send('PUT', '/key/large', makeValue(2 ** 20))).status).toBe(200);
      for (const bytes of [2 ** 21, 20e6, 20e6, 20e6]) {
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
    }, 60_000);

    test('passes Socket.IO over a WebSocket', async () => {
      const options = { transports: ['websocket'], auth: { token }, rejectUnauthorized: false };
      const socket = await connect(`https://127.0.0.1:${port}`, options);
      await callForValue(socket, 'set', 'socket', 1);
      expect(await callForValue(socket, 'get', 'socket')).toBe(1);
      socket.disconnect();
    });

    test('keeps serving when a peer stops', async () => {
      // HAProxy has run several health checks on both peers by now, and all of them must have passed.
      expect(log).not.toContain('is DOWN');
      await two.close();
      for (let i = 0; i < 4; i++) expect((await send('GET', '/readyz')).status).toBe(200);
    });
  },
);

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

/** Each sink against a real server with a private CA, and behind a TLS proxy that needs SNI. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectNats } from '@nats-io/transport-node';
import { once } from 'node:events';
import { chmodSync, chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createServer as createTlsServer } from 'node:tls';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { NatsServer } from '../../tools/nats-server.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { OWNER, Postgres } from '../../tools/postgres.ts';
import { RedisServer } from '../../tools/redis-server.ts';
import { createRecord, SinkFixture } from '../../integration/connectors/sinks/sink.suite.ts';
import { toWebhookSecret, WebhookReceiver } from '../../integration/connectors/sinks/webhook-receiver.ts';

const folder = mkdtempSync(join(tmpdir(), 'rumeur-sink-tls-'));
chmodSync(folder, 0o755);

/** PostgreSQL accepts only a key that no other user can read. */
function writePrivate(name: string, text: string): string {
  const path = join(folder, name);
  writeFileSync(path, text, { mode: 0o600 });
  if (OWNER) chownSync(path, OWNER.uid, OWNER.gid);
  return path;
}

const authority = new CertificateAuthority(folder, 'private');
const identity = authority.issue(0, 'DNS:localhost');
const caFile = writePrivate('ca.pem', authority.cert);
const certFile = writePrivate('cert.pem', identity.cert);
const keyFile = writePrivate('key.pem', identity.key);
const secret = toWebhookSecret('tls');
const secretFile = writePrivate('secret', secret);

/** Its TLS port requires a client certificate. */
class TlsRedis extends RedisServer {
  tlsPort = 0;

  protected override listArguments(): string[] {
    const files = ['--tls-cert-file', certFile, '--tls-key-file', keyFile, '--tls-ca-cert-file', caFile];
    return [...super.listArguments(), '--tls-port', String(this.tlsPort), ...files];
  }
}

/** It also accepts the plain connections of the proxy. */
class TlsNats extends NatsServer {
  protected override listArguments(): string[] {
    const config = `listen: "127.0.0.1:${this.port}"
      jetstream { store_dir: "${this.folder}" }
      tls { cert_file: "${certFile}", key_file: "${keyFile}", timeout: 30 }
      allow_non_tls: true
      authorization { timeout: 30, users: [
        { user: rumeur, password: "${this.password}", permissions: { publish: { deny: "shop.*.closed" } } }
      ] }`;
    return ['--config', writePrivate('nats.conf', config)];
  }

  protected override async probe(): Promise<unknown> {
    const servers = `127.0.0.1:${this.port}`;
    const connection = await connectNats({ servers, user: 'rumeur', pass: this.password, tls: null });
    try {
      const { streams } = await jetstreamManager(connection);
      return await streams.add({ name: 'SHOP', subjects: ['shop.>'] });
    } finally {
      await connection.close();
    }
  }
}

const postgres = new Postgres({ ssl: 'on', ssl_cert_file: certFile, ssl_key_file: keyFile });
const redis = new TlsRedis();
const nats = new TlsNats();
const receiver = new WebhookReceiver(secret);
const servers = [postgres, redis, nats, receiver];
const listeners: Server[] = [];

beforeAll(async () => {
  [redis.tlsPort = 0] = await findFreePorts(1);
  await Promise.all(servers.map((server) => server.start()));
});
afterAll(async () => {
  for (const listener of listeners) listener.close();
  await Promise.all(servers.map((server) => server.stop()));
  rmSync(folder, { recursive: true });
});

const fixture = new SinkFixture({
  createTarget: () => Promise.resolve({ to: {}, read: () => Promise.resolve(new Map()) }),
});

async function listen(listener: Server): Promise<number> {
  listeners.push(listener);
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  return (listener.address() as AddressInfo).port;
}

function toTlsUrl(plain: string, protocol: string, port?: number): string {
  const url = new URL(plain);
  url.protocol = protocol;
  url.hostname = 'localhost';
  if (port !== undefined) url.port = String(port);
  return url.href;
}

async function startProxy(plain: string, protocol: string): Promise<string> {
  const proxy = createTlsServer(identity, (near) => {
    if (near.servername !== 'localhost') near.destroy();
    else pipeline(near, connect(Number(new URL(plain).port), '127.0.0.1'), near, () => undefined);
  });
  return toTlsUrl(plain, protocol, await listen(proxy));
}

async function write(to: object, keys = ['a'], signal = new AbortController().signal): Promise<unknown> {
  const { sink } = await fixture.open({ signal }, to);
  const records = keys.map((key) => createRecord(key, 1));
  const rejected = await sink.write({ checkpoint: '1', records });
  return rejected ?? [];
}

const TARGETS = {
  PostgreSQL: () => ({
    type: 'postgres',
    table: 't',
    url: `${toTlsUrl(postgres.url, 'postgres')}?sslmode=verify-full`,
  }),
  'PostgreSQL with a space and a percent sign in its URL': () => ({
    type: 'postgres',
    table: 'unencoded',
    url: `${toTlsUrl(postgres.url, 'postgres')}?sslmode=verify-full&application_name=100% up`,
  }),
  Redis: () => ({ type: 'redis', url: toTlsUrl(redis.url, 'rediss', redis.tlsPort), certFile, keyFile }),
  NATS: () => ({ type: 'nats', subject: 'shop', url: toTlsUrl(nats.url, 'tls') }),
  'Redis behind a proxy': async () => ({ type: 'redis', url: await startProxy(redis.url, 'rediss') }),
  'NATS behind a proxy': async () => ({
    type: 'nats',
    subject: 'shop',
    tlsFirst: true,
    url: await startProxy(nats.url, 'tls'),
  }),
  'a webhook behind a proxy': async () => ({
    type: 'webhook',
    secretFile,
    url: await startProxy(receiver.url, 'https'),
  }),
};

describe.each(Object.entries(TARGETS))('%s', (_, createTarget) => {
  test('accepts records with the private CA', async () => {
    const ending = new AbortController();
    const to = await createTarget();
    expect(await write({ ...to, caFile }, ['a'], ending.signal)).toEqual([]);
    ending.abort();
  });

  test('is not trusted without it', async () => {
    await expect(write(await createTarget())).rejects.toMatchObject({
      code: 'TARGET_INVALID',
      hint: expect.stringContaining('to.caFile'),
    });
  });

  test('is not trusted under another name', async () => {
    const to = await createTarget();
    const url = to.url.replace('localhost', '127.0.0.1');
    await expect(write({ ...to, url, caFile })).rejects.toThrow('its certificate is for another host');
  });

  test('needs a readable CA file', async () => {
    const to = { ...(await createTarget()), caFile: join(folder, 'missing') };
    await expect(write(to)).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });

  test('is disconnected if it stays silent until the runner gives up', async () => {
    const to = await createTarget();
    const silent = createServer();
    const url = toTlsUrl(to.url, new URL(to.url).protocol, await listen(silent));
    const ending = new AbortController();
    const writing = write({ ...to, url }, ['a'], ending.signal).catch(() => undefined);
    const [socket] = (await once(silent, 'connection')) as [Socket];
    const closed = new Promise((resolve) => socket.resume().on('error', resolve).on('close', resolve));
    ending.abort();
    await Promise.all([closed, writing]);
    expect(socket.destroyed).toBe(true);
  });
});

test('a CA file does not pass for TLS with a plain URL', async () => {
  await expect(write({ type: 'redis', url: redis.url, caFile })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
  });
});

test('a subject that NATS forbids is rejected alone', async () => {
  expect(await write({ ...TARGETS.NATS(), caFile }, ['closed', 'open'])).toMatchObject([
    { record: { key: 'closed' } },
  ]);
});

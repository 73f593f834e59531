/** Each dial meets a name with two addresses. The first one answers after a slow round trip, and the second never. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import dns from 'node:dns';
import { once } from 'node:events';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { join } from 'node:path';
import { createS3Client } from '../../../src/backup/targets/s3-client.ts';
import { connect } from '../../../src/client/connect.ts';
import { loadSink } from '../../../src/connectors/load-sink.ts';
import { parseConnector } from '../../../src/contract/connectors/definition.ts';
import type { SinkSession } from '../../../src/contract/connectors/sink.ts';
import { MAX_RTT_MS } from '../../../src/model/base/supported-links.ts';
import { createServerSource } from '../../../src/security/jwt/key-sources.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';

const HOST = 'both.test';
const ADDRESSES = [
  { address: '127.0.0.1', family: 4 },
  { address: '::1', family: 6 },
];
const fixture = new PeerFixture();
const { lookup } = dns;

interface TcpHandle {
  connect(...args: unknown[]): number;
}

async function listen(): Promise<{ port: number; isReached: () => boolean }> {
  let isReached = false;
  const server = createServer((socket) => {
    isReached = true;
    socket.resetAndDestroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  fixture.track({ close: () => void server.close() });
  return { port: (server.address() as AddressInfo).port, isReached: () => isReached };
}

/** Loopback has no latency, so this delays the system call of each IPv4 connection. */
async function delayConnections(): Promise<void> {
  const { port } = await listen();
  const socket = connectTcp(port, '127.0.0.1');
  const handle = Object.getPrototypeOf(Reflect.get(socket, '_handle')) as TcpHandle;
  socket.destroy();
  const start = Reflect.get(handle, 'connect');
  jest.spyOn(handle, 'connect').mockImplementation(function (this: TcpHandle, ...args) {
    setTimeout(() => start.apply(this, args), MAX_RTT_MS);
    return 0;
  });
}

beforeEach(async () => {
  const fakeLookup = (host: string, options: dns.LookupOptions, done: (...args: unknown[]) => void): void => {
    if (host === HOST) setImmediate(done, null, ADDRESSES);
    else lookup(host, options, done);
  };
  jest.spyOn(dns, 'lookup').mockImplementation(fakeLookup as never);
  await delayConnections();
});

afterEach(async () => {
  await fixture.close();
  jest.restoreAllMocks();
});

async function addPeer(port: number, config: object): Promise<void> {
  const peer = await fixture.open('near', config);
  await peer.addPeer(`${HOST}:${port}`);
}

async function writeToSink(to: object): Promise<void> {
  const sink = await loadSink(parseConnector('copy', { from: { bucket: 'default' }, to } as never));
  fixture.track({ close: () => sink.close?.() });
  const { signal } = new AbortController();
  const readSecret = () => Promise.resolve(`whsec_${'A'.repeat(32)}`);
  const sinkSession = { connector: 'copy', from: { bucket: 'default', prefix: '' }, timeoutMs: 5000 };
  await sink.open?.({ ...sinkSession, readSecret, signal } as unknown as SinkSession);
  const record = { id: '1', bucket: 'default', key: 'k', value: 1, json: '1', version: 'a:1' };
  await sink.write({ records: [record], checkpoint: '' });
}

async function listBackups(port: number): Promise<void> {
  jest.replaceProperty(process, 'env', {
    AWS_ENDPOINT_URL: `http://${HOST}:${port}`,
    AWS_ACCESS_KEY_ID: 'id',
    AWS_SECRET_ACCESS_KEY: 'secret',
    AWS_MAX_ATTEMPTS: '1',
  });
  const client = await createS3Client();
  await client.listObjectsV2({ Bucket: 'backups' });
}

function fetchKeys(port: number): Promise<void> {
  const source = createServerSource(`http://${HOST}:${port}`, join(fixture.folder, 'keys'));
  return source.load(() => undefined, new AbortController().signal);
}

const DIALS: Record<string, (port: number) => Promise<unknown>> = {
  'a peer': (port) => addPeer(port, {}),
  'a secure peer': (port) => addPeer(port, SECURE),
  'a client': (port) => connect(`${HOST}:${port}`, { timeoutMs: 2000 }),
  'a client that pins a key': (port) =>
    connect(`https://${HOST}:${port}`, { tls: trustFingerprint('A'.repeat(43)), timeoutMs: 2000 }),
  'a webhook sink': (port) =>
    writeToSink({ type: 'webhook', url: `https://${HOST}:${port}`, secretFile: 's' }),
  'a Redis sink': (port) => writeToSink({ type: 'redis', url: `redis://${HOST}:${port}` }),
  'a PostgreSQL sink': (port) =>
    writeToSink({ type: 'postgres', url: `postgres://u@${HOST}:${port}/db`, table: 't' }),
  'an S3 target': listBackups,
  'the download of JWT keys': fetchKeys,
};

test.each(Object.entries(DIALS))('%s waits for the slow address of a name', async (_name, dial) => {
  const server = await listen();
  // The server hangs up, so only its side shows the outcome.
  await Promise.allSettled([dial(server.port)]);
  expect(await eventually('the server is reached', server.isReached)).toBe(true);
});

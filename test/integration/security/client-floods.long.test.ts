import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Socket } from 'socket.io-client';
import { getKeyFilePaths } from '../../../src/security/key-files.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { connect, callForValue } from '../../tools/socket-client.ts';

const CHILD = fileURLToPath(new URL('flood-child.mjs', import.meta.url));

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

async function readsPerMs(socket: Socket, forMs: number): Promise<number> {
  let count = 0;
  const until = performance.now() + forMs;
  while (performance.now() < until) {
    await callForValue(socket, 'get', 'k');
    count++;
  }
  return count / forMs;
}

async function start(name: string) {
  const { url: tlsUrl, dataDir } = await cluster.start(name, {
    port: 0,
    security: { anonymousGrants: ['read default:motd'] },
  });
  const url = tlsUrl.replace('https:', 'http:');
  const connectWithToken = (token: string): Promise<Socket> =>
    connect(url, { auth: { token }, transports: ['websocket'] });
  const adminToken = readFileSync(getKeyFilePaths(dataDir).adminToken, 'utf8').trim();
  const admin = await connectWithToken(adminToken);
  const newToken = async (): Promise<string> => {
    const created = (await callForValue(admin, 'createToken', 'web', { grants: ['read default:*'] })) as {
      token: string;
    };
    return created.token;
  };
  await fetch(`${url}/livez`);
  const reader = await connectWithToken(await newToken());
  return { url, dataDir, reader, narrowToken: await newToken() };
}

const CASES = ['http', 'events'].flatMap((transport) =>
  (['no', 'a wrong', 'a narrow'] as const).map((kind) => [transport, kind] as const),
);
test.each(CASES)(
  'a flood over %s with %s token at most halves the throughput of other clients',
  async (transport, kind) => {
    // Measure an identical peer at the same time, so that other load on the machine slows both equally.
    const [flooded, twin] = await Promise.all([start('flooded'), start('twin')]);
    const { url, dataDir, reader, narrowToken } = flooded;
    const tokens = { no: '', 'a wrong': 'guess', 'a narrow': narrowToken };
    const flood = fork(CHILD, [transport, url], { env: { TOKEN: tokens[kind] } });
    try {
      await once(flood, 'message');
      const [floodedRate, calmRate] = await Promise.all([
        readsPerMs(reader, 6000),
        readsPerMs(twin.reader, 6000),
      ]);
      expect(floodedRate).toBeGreaterThan(calmRate / 2);
      expect(readFileSync(join(dataDir, 'audit', 'refusals.ndjson'), 'utf8')).toContain('127.0.0.2');
    } finally {
      flood.kill();
    }
  },
);

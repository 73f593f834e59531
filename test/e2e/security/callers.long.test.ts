import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Socket } from 'socket.io-client';
import { getKeyFilePaths } from '../../../src/security/key-files.js';
import { Cluster } from '../../tools/peer-process.js';
import { connect, valueOf } from '../../tools/socket-client.js';

const CHILD = fileURLToPath(new URL('flood-child.mjs', import.meta.url));

let cluster: Cluster;
beforeEach(() => void (cluster = new Cluster()));
afterEach(() => cluster.stop());

async function readsPerMs(socket: Socket, forMs: number): Promise<number> {
  let count = 0;
  for (const until = performance.now() + forMs; performance.now() < until; count++)
    await valueOf(socket, 'get', 'k');
  return count / forMs;
}

async function start(name: string) {
  const { url, dataDir } = await cluster.start(name, {
    port: 0,
    security: { anonymousGrants: ['read default:motd'] },
  });
  const enter = (token: string): Promise<Socket> =>
    connect(url, { auth: { token }, transports: ['websocket'] });
  const admin = await enter(readFileSync(getKeyFilePaths(dataDir).adminToken, 'utf8').trim());
  const newToken = async (): Promise<string> =>
    ((await valueOf(admin, 'createToken', 'web', { grants: ['read default:*'] })) as { token: string }).token;
  await fetch(`${url}/livez`);
  return { url, dataDir, reader: await enter(await newToken()), narrow: await newToken() };
}

test.each(
  ['http', 'events'].flatMap((door) =>
    (['no', 'a wrong', 'a narrow'] as const).map((kind) => [door, kind] as const),
  ),
)('a flood over %s with %s token leaves others half of their speed', async (door, kind) => {
  // A twin, asked in the same seconds: whatever else the machine does slows both.
  const [{ url, dataDir, reader, narrow }, twin] = await Promise.all([start('flooded'), start('twin')]);
  const TOKEN = { no: '', 'a wrong': 'guess', 'a narrow': narrow }[kind];
  const flood = fork(CHILD, [door, url], { env: { TOKEN } });
  try {
    await once(flood, 'message');
    const [beside, alone] = await Promise.all([readsPerMs(reader, 6000), readsPerMs(twin.reader, 6000)]);
    expect(beside).toBeGreaterThan(alone / 2);
    expect(readFileSync(join(dataDir, 'audit', 'refusals.ndjson'), 'utf8')).toContain('127.0.0.2');
  } finally {
    flood.kill();
  }
});

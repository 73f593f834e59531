import { afterAll, expect, test } from '@jest/globals';
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { connect } from '../../../../src/client/connect.ts';
import { measureRetainedMemory, WITH_INSPECTOR } from '../../../tools/retained-memory.ts';
import { Cluster } from '../../../tools/test-peer.ts';
import { JWT_CONFIG, signer } from './jwt-peers.ts';

const SUBJECTS = 100_000;
const WARM_UP_SUBJECTS = 10_000;
const SUBJECTS_PER_SOCKET = 50;
const CONCURRENCY = 16;
/** About 45 bytes per subject, which is less than an entry of a map with its key. */
const MAX_GROWTH_BYTES = 4_000_000;

const cluster = new Cluster();
const agent = new Agent({ keepAlive: true });
afterAll(() => {
  agent.destroy();
  return cluster.stop();
});

/** The audit log is left out: it records each connection, and rotates. */
function measureStoredBytes(dataDir: string): number {
  const paths = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const stored = paths.filter((path) => !path.startsWith('audit'));
  return stored.reduce((total, path) => total + statSync(join(dataDir, path)).size, 0);
}

async function visit(url: string, index: number): Promise<void> {
  const token = signer.sign(`user${index}`);
  if (index % SUBJECTS_PER_SOCKET === 0) {
    const db = await connect(url, { token: () => token });
    await db.get(`users/user${index}/cart`);
    await db.close();
    return;
  }
  const headers = { authorization: `Bearer ${token}` };
  const status = await new Promise((resolve, reject) => {
    const path = `/keys?prefix=users/user${index}/`;
    get(url + path, { agent, headers }, (response) => resolve(response.resume().statusCode)).on(
      'error',
      reject,
    );
  });
  if (status !== 200) throw new Error(`subject ${index} got HTTP ${String(status)}`);
}

test('100,000 subjects leave no stored record, and bounded memory', async () => {
  writeFileSync(join(cluster.folder, 'app.pub'), signer.pem);
  const peer = cluster.configure('a', { port: 0, security: { jwt: { ...JWT_CONFIG, keyFile: 'app.pub' } } });
  peer.env = WITH_INSPECTOR;
  await peer.start();
  // A client on the same machine needs no TLS.
  const url = peer.url.replace('https:', 'http:');
  let visited = 0;
  const measureAfter = async (subjects: number) => {
    const work = async (): Promise<void> => {
      while (visited < subjects) await visit(url, visited++);
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    return { memory: await measureRetainedMemory(peer), stored: measureStoredBytes(peer.dataDir) };
  };
  const before = await measureAfter(WARM_UP_SUBJECTS);
  const after = await measureAfter(SUBJECTS);
  process.stdout.write(`${JSON.stringify({ before, after })}\n`);
  expect(after.stored).toBe(before.stored);
  expect(after.memory - before.memory).toBeLessThan(MAX_GROWTH_BYTES);
}, 1_200_000);

import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getFinding, runDoctor, waitForCodes } from '../integration/doctor/helpers.ts';
import { eventually } from '../tools/eventually.ts';
import { CLI, Cluster, type TestPeer } from '../tools/test-peer.ts';
import { findFreePorts } from '../tools/ports.ts';
import { buildPatched, INCOMPATIBLE_RELEASE } from './incompatible-build.ts';

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

const readLog = ({ dataDir }: TestPeer): string[] =>
  readdirSync(dataDir)
    .filter((name) => /^\d/.test(name))
    .map((name) => `${name} ${readFileSync(join(dataDir, name), 'hex')}`);

test('a build with no common protocol or log format is refused by name, and changes no data', async () => {
  const [currentPort = 0, newerPort = 0] = await findFreePorts(2);
  const current = await cluster.start('current', { port: currentPort, peers: [newerPort] });
  const newer = cluster.configure('newer', { port: newerPort, peers: [currentPort] });
  newer.build = await buildPatched(join(cluster.folder, 'incompatible'), INCOMPATIBLE_RELEASE);
  await current.set('k', 'current');
  await newer.start();
  await newer.set('k', 'newer');
  for (const peer of [current, newer]) {
    await eventually('the refusal is logged', () =>
      /supports protocol.*PROTOCOL_MISMATCH|PROTOCOL_MISMATCH.*supports protocol/.test(peer.log),
    );
  }
  const report = await waitForCodes(
    current,
    'PARTITION',
    'PEER_NOT_READY',
    'PEER_REFUSED',
    'PROTOCOL_MISMATCH',
    'VERSIONS_DIFFER',
  );
  expect(getFinding(report, 'PROTOCOL_MISMATCH')?.message).toMatch(/^current supports .* but newer needs/);
  expect(await current.get('k')).toBe('current');
  expect(await newer.get('k')).toBe('newer');

  await newer.kill('SIGTERM');
  const incompatible = newer.build;
  const before = readLog(newer);
  newer.build = CLI;
  await expect(newer.start()).rejects.toThrow(/has format \d+, but this version .*run the newer version/);
  const offlineReport = await runDoctor([newer.config]);
  expect(getFinding(offlineReport, 'DATA_DIR_UNUSABLE')?.message).toContain('has format');
  expect(readLog(newer)).toEqual(before);
  newer.build = incompatible;
  await newer.start();
  expect(await newer.get('k')).toBe('newer');
});

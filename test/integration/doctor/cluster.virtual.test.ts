import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { CHECKS, CODES } from '../../../cli/doctor/findings.ts';
import type { ClusterStatus } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { readPage } from '../../tools/markdown.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { configurePair, getFinding, runDoctor, startAll, waitForCodes } from './helpers.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

test('the guide lists every code', () => {
  const { text } = readPage('docs/guides/monitoring.md');
  const undocumented = Object.keys(CODES).filter((code) => !text.includes(`\`${code}\``));
  expect(undocumented).toEqual([]);
});

test('passes a healthy cluster with a temporary peer, then reports dead voters', async () => {
  const ports = await findFreePorts(4);
  const voters = ports.slice(0, 3);
  const buckets = { seats: { policy: 'leader', voters } } as const;
  const peers = ports.map((port, i) =>
    cluster.configure(`peer${i}`, { port, peers: voters, buckets, temporary: i === 3 }),
  );
  const [first, second, third] = peers as [TestPeer, TestPeer, TestPeer];
  await startAll(peers);
  await eventually(
    'every check but backups passes',
    async () => {
      const { passed, exitCode, healthy } = await waitForCodes(first);
      expect(passed).toEqual(CHECKS.filter((name) => name !== 'backups'));
      expect(exitCode).toBe(0);
      expect(healthy).toBe(true);
      return true;
    },
    { withinMs: 45_000 },
  );
  const leftovers = readdirSync(first.dataDir).filter((name) => name.startsWith('flush'));
  expect(leftovers).toEqual([]);
  const remoteReport = await waitForCodes(['--url', first.url]);
  expect(remoteReport.passed).not.toContain('config');

  await third.kill();
  const report = await waitForCodes(first, 'PEER_UNREACHABLE', 'VOTER_MISSING');
  expect(report).toMatchObject({ exitCode: 4, healthy: false });
  expect(getFinding(report, 'PEER_UNREACHABLE')?.fix).toContain(
    `${first.config} decommission -- ${third.id}`,
  );
  for (const check of ['disk', 'clocks', 'versions', 'certificates']) {
    expect(report.passed).not.toContain(check);
  }

  await second.kill();
  await waitForCodes(first, 'PEER_UNREACHABLE', 'NO_LEADER');
  expect((await first.cli('doctor')).stdout).toMatch(/^error +voters: .*\(NO_LEADER\)\n +fix: /m);
}, 120_000);

test('reports a wrong advertise setting from both ends, and buckets that differ', async () => {
  const [unused = 0] = await findFreePorts(1);
  const wrong = { advertise: `http://127.0.0.1:${unused}`, buckets: { extra: {} } };
  const peers = await configurePair(cluster, wrong, { buckets: { extra: { policy: 'counter' } } });
  await startAll(peers);
  for (const peer of peers) {
    const report = await waitForCodes(peer, 'ADDRESS_UNREACHABLE', 'BUCKET_MISMATCH');
    expect(getFinding(report, 'ADDRESS_UNREACHABLE')?.message).toBe(
      `two cannot dial one at ${wrong.advertise}: connection refused`,
    );
  }
}, 60_000);

test('reports an even number of voters', async () => {
  const ports = await findFreePorts(2);
  const buckets = { seats: { policy: 'leader', voters: ports } } as const;
  const peers = ports.map((port, i) => cluster.configure(`peer${i}`, { port, peers: ports, buckets }));
  await startAll(peers);
  await waitForCodes(peers[0] as TestPeer, 'VOTERS_UNSAFE');
}, 60_000);

test('reports an advertised address that belongs to another peer', async () => {
  const [p1 = 0, p2 = 0] = await findFreePorts(2);
  const one = await cluster.start('one', { port: p1, peers: [p2] });
  await cluster.start('two', { port: p2, advertise: one.url });
  await one.connected(1);
  await eventuallyPasses('doctor does not pass the network', async () => {
    const { passed, findings } = await runDoctor([one.config]);
    expect(passed).not.toContain('network');
    expect(findings).toContainEqual(
      expect.objectContaining({ message: expect.stringContaining('a different peer responds') }),
    );
  });
});

test('a checkup dials no address outside the address book, and is rate-limited', async () => {
  let connections = 0;
  const bait = createServer((socket) => {
    connections++;
    socket.destroy();
  }).listen(0, '127.0.0.1');
  await once(bait, 'listening');
  try {
    const advertise = `http://127.0.0.1:${(bait.address() as AddressInfo).port}`;
    const [one, two] = await configurePair(
      cluster,
      { storage: 'memory', peers: [], gossip: { discovery: false } },
      { storage: 'memory', advertise },
    );
    await startAll([one, two]);
    await one.connected(1);
    for (const peer of [one, two]) expect((await runDoctor([peer.config])).passed).not.toContain('network');
    expect(await one.call('clusterStatus', { checkup: advertise })).toMatchObject({ ok: false });
    await eventually('a checkup is refused', async () => {
      const { peers } = (await one.value('clusterStatus', { checkup: true })) as ClusterStatus;
      return peers.some(({ status }) => status && !status.checkup);
    });
    expect(connections).toBe(0);
  } finally {
    bait.close();
  }
}, 60_000);

test('checks a stopped peer without creating its data directory', async () => {
  const [one] = await configurePair(cluster);
  const report = await waitForCodes(one, 'PEER_NOT_RUNNING', 'PEER_UNREACHABLE');
  expect(getFinding(report, 'PEER_NOT_RUNNING')?.fix).toContain(`${one.config} start`);
  expect(report.passed.filter((name) => name !== 'disk')).toEqual(['config', 'dns']);
  expect(existsSync(one.dataDir)).toBe(false);
  const withTypo = await runDoctor([one.config], { RUMEUR_POTR: '1' });
  expect(withTypo.codes).toContain('VARIABLE_UNKNOWN');
});

test('reports an invalid config, a missing file, an open port and a URL without a peer', async () => {
  const [port = 0] = await findFreePorts(1);
  const invalid = await waitForCodes(cluster.configure('invalid', { port: -1 }), 'CONFIG_INVALID');
  expect(invalid.passed).toEqual([]);
  const noSecret = cluster.configure('secret', { port, cluster: { secretFile: 'missing' } });
  await waitForCodes(noSecret, 'CONFIG_INVALID', 'PEER_NOT_RUNNING');
  const open = cluster.configure('open', { port, host: '0.0.0.0', security: { mode: 'off' } });
  await waitForCodes(open, 'SECURITY_OFF', 'PEER_NOT_RUNNING');
  const withoutPeer = await waitForCodes(['--url', String(port)], 'STATUS_UNAVAILABLE');
  expect(withoutPeer.passed).toEqual([]);
});

test('a peer answers the dial of a checkup at the first path that the dialler tries', async () => {
  const one = await cluster.start('one', { port: 0 });
  const response = await fetch(`${one.url}/rumeur/node-summary`);
  expect(await response.json()).toMatchObject({ id: one.id });
});

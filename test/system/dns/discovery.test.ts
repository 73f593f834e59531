import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConfigInput, Leadership, Status } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { DnsServer } from '../../integration/dns/dns-server.ts';

const SERVICE = 'rumeur.default.svc.cluster.local';
const PATIENT = { withinMs: 40_000, everyMs: 100 };

let cluster: Cluster;
let dns: DnsServer;
let port: number;

beforeEach(async () => {
  cluster = new Cluster();
  const [dnsPort = 0, peerPort = 0] = await findFreePorts(2);
  dns = new DnsServer(cluster.folder, dnsPort);
  port = peerPort;
});
afterEach(() => Promise.all([dns.stop(), cluster.stop()]));

async function start(name: string, host: string, config: Partial<ConfigInput> = {}): Promise<TestPeer> {
  const peers = [`dns:rumeur.default.svc:${port}`];
  const peer = cluster.configure(name, { host, port, peers, gossip: { discovery: false }, ...config });
  peer.launcher = dns.launcher;
  await peer.start();
  return peer;
}

const publish = (hosts: readonly string[]): Promise<void> =>
  dns.serve(hosts.map((host) => `host-record=${SERVICE},${host}`));

const waitForStatus = (peers: readonly TestPeer[], what: string, holds: (status: Status) => unknown) =>
  Promise.all(peers.map((peer) => eventually(what, async () => holds(await peer.status()), PATIENT)));

function writeSecret(): string {
  const file = join(cluster.folder, 'secret');
  writeFileSync(file, randomBytes(32).toString('base64'), { mode: 0o600 });
  return file;
}

function hasDnsError(status: Status, text: string): boolean {
  const error = status.dns?.[0]?.error ?? '';
  return error.includes(text);
}

const hasLinks = ({ peers }: Status, count: number): boolean =>
  peers.length === count && peers.every(({ state }) => state === 'connected');

test('peers follow a name through its creation, a DNS outage and a change of all addresses', async () => {
  const startAt = (hosts: readonly string[]): Promise<TestPeer[]> =>
    Promise.all(hosts.map((host, i) => start(`pod-${i}`, host)));
  const before = ['127.0.1.1', '127.0.1.2', '127.0.1.3'];
  await publish([]);
  let pods = await startAt(before);
  await waitForStatus(pods, 'the name is missing', (status) => hasDnsError(status, 'not exist'));
  await publish(before);
  const hasThreeAddresses = (status: Status): boolean => Boolean(status.dns?.[0]?.addresses[2]);
  await waitForStatus(pods, 'all are linked', (status) => hasLinks(status, 2) && hasThreeAddresses(status));
  await pods[0]?.set('city', 'Paris');

  await dns.stop();
  await waitForStatus(pods, 'DNS fails', (status) => hasDnsError(status, 'DNS failed'));
  for (const pod of pods) expect((await pod.status()).dns?.[0]?.addresses).toHaveLength(3);
  await waitForStatus(pods, 'all are still linked', (status) => hasLinks(status, 2));
  expect((await pods[0]?.cli('status'))?.stdout).toMatch(
    /dns:rumeur.default.svc:\d+: 3 addresses.*DNS failed/,
  );

  // One old address goes to another pod, and one to a pod of another cluster.
  await Promise.all(pods.map((pod) => pod.kill()));
  const after = ['127.0.1.2', '127.0.1.4', '127.0.1.5'];
  const stranger = await start('stranger', '127.0.1.1', { cluster: 'other', peers: [] });
  await publish(after);
  pods = await startAt(after);
  await waitForStatus(pods, 'only the new addresses are known', (status) => {
    const urls = [status.url, ...status.peers.map(({ url }) => url)].sort();
    const isCurrent = urls.join() === after.map((host) => `http://${host}:${port}`).join();
    return isCurrent && hasLinks(status, 2) && status.inSync && !status.unreachedSeeds;
  });
  await pods[1]?.value('set', 'city', 'Rome', { acks: 'all' });
  expect(await pods[2]?.get('city')).toBe('Rome');
  expect(await stranger.getPeers()).toEqual([]);
}, 180_000);

test('secure peers find each other through SRV records', async () => {
  const secretFile = writeSecret();
  const hosts = ['127.0.2.1', '127.0.2.2'];
  await dns.serve(
    hosts.flatMap((host, i) => [
      `srv-host=_rumeur._tcp.${SERVICE},pod-${i}.${SERVICE},${port}`,
      // No peer listens on the IPv6 address, which must not count towards `acks: 'all'`.
      `host-record=pod-${i}.${SERVICE},${host},::1`,
    ]),
  );
  const config = {
    peers: ['dns+srv:_rumeur._tcp.rumeur'],
    cluster: { secretFile },
    security: { mode: 'required' },
  } as const;
  const [pod] = await Promise.all(hosts.map((host, i) => start(`pod-${i}`, host, config)));
  const run = async (...args: string[]): Promise<string> => (await pod?.cli(...args))?.stdout ?? '';
  await eventually(
    'the link is encrypted',
    async () => {
      const rows = JSON.parse(await run('getPeers', '--json')) as { state: string; fingerprint?: string }[];
      return rows.some(({ state, fingerprint }) => state === 'connected' && fingerprint);
    },
    PATIENT,
  );
  await eventually('DNS has answered', async () => (await run('status')).includes('3 addresses'), PATIENT);
  await eventually(
    'all members confirm',
    async () => (await run('set', 'a', '1', '--acks', 'all')) === 'OK\n',
    PATIENT,
  );
}, 180_000);

test('secure voters from DNS survive a lost volume and a change of all addresses', async () => {
  const config = {
    cluster: { secretFile: writeSecret() },
    security: { mode: 'required' },
    buckets: { default: { policy: 'leader', voters: 3, forward: true }, plain: {} },
    gossip: { pingMs: 500, pingTimeoutMs: 3000, antiEntropyMs: [200, 1000], durableWatermarkIntervalMs: 100 },
  } as const;
  const startAt = async (hosts: readonly string[]): Promise<[TestPeer, TestPeer, TestPeer]> => {
    await publish(hosts);
    return (await Promise.all(hosts.map((host, i) => start(`pod-${i}`, host, config)))) as [
      TestPeer,
      TestPeer,
      TestPeer,
    ];
  };
  const waitFor = (pod: TestPeer, command: string, holds: (stdout: string) => unknown): Promise<unknown> =>
    eventually(
      `${command} succeeds`,
      async () => {
        const { code, stdout, stderr } = await pod.cli(...command.split(' '));
        if (code !== 0 || !holds(stdout)) throw new Error(stdout + stderr);
        return true;
      },
      { ...PATIENT, everyMs: 300 },
    );
  const [first, second, wiped] = await startAt(['127.0.3.1', '127.0.3.2', '127.0.3.3']);
  await waitFor(first, 'set seat Ada --acks 3', Boolean);

  const oldId = wiped.id;
  await wiped.kill();
  rmSync(wiped.dataDir, { recursive: true });
  await wiped.start();
  await waitFor(first, 'voters --json', (stdout) =>
    (JSON.parse(stdout) as Leadership).voters.some(
      ({ id, replaces }) => id === wiped.id && replaces === oldId,
    ),
  );
  await waitFor(first, 'set city Paris --bucket plain --acks all', Boolean);
  await waitFor(second, 'status --json', (stdout) => {
    const { peers, inSync, replacedMembers } = JSON.parse(stdout) as Status;
    return inSync && !replacedMembers && peers.every(({ id }) => id !== oldId);
  });

  // The old key has the same name as the new peer, but does not make that name ambiguous.
  await waitFor(first, 'voters default pod-0 pod-1 pod-2', Boolean);

  // One of the original voters stays down, so the quorum needs the vote of the replacement.
  await Promise.all([first, second, wiped].map((pod) => pod.kill()));
  const [other, spare, moved] = await startAt(['127.0.3.4', '127.0.3.5', '127.0.3.1']);
  await spare.kill();
  await waitFor(other, 'set row 7', Boolean);
  await waitFor(moved, 'get seat --consistency linearizable', (stdout) => stdout === 'Ada\n');
}, 300_000);

test('an empty peer with --restore-from restores nothing during a DNS outage, and then joins', async () => {
  const backups = join(cluster.folder, 'backups/');
  const configure = (name: string, host: string): TestPeer => {
    const peer = cluster.configure(name, { host, port, peers: [`dns:rumeur.default.svc:${port}`] });
    return Object.assign(peer, { launcher: dns.launcher, env: { RUMEUR_RESTORE_FROM: backups } });
  };
  const old = await cluster.start('old', { port: 0 });
  await old.set('city', 'Lyon');
  await cli(['--url', old.url, 'backup', 'create', backups]);
  await publish(['127.0.1.1']);
  const first = configure('pod-0', '127.0.1.1');
  const second = configure('pod-1', '127.0.1.2');
  const startWithDns = (peer: TestPeer): Promise<boolean> =>
    eventually('the DNS server answers', () => peer.start().then(() => true), PATIENT);
  await startWithDns(first);
  // The directory now has a newer backup. A peer that restored it could never join `first`.
  expect(await cli(['--url', old.url, 'backup', 'create', backups])).toMatchObject({ code: 0 });
  await dns.stop();
  await expect(second.start()).rejects.toThrow('PEER_UNREACHABLE');
  await publish(['127.0.1.1']);
  await startWithDns(second);
  await waitForStatus([first, second], 'both are linked', (status) => hasLinks(status, 1));
}, 120_000);

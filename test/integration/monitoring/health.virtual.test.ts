import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { cpSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkHealthIgnoringLoad } from '../../tools/health-findings.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

// The restore runbook takes at least 10 seconds, and far longer on a busy machine.
jest.setTimeout(60_000);

const NAMES = ['node1', 'node2', 'node3'] as const;
const fixture = new PeerFixture();
let ports: number[];

beforeEach(async () => {
  ports = await findFreePorts(3);
});
afterEach(() => fixture.close());

function open(index: number, more: Partial<ConfigInput> = {}): Promise<Peer> {
  const name = NAMES[index] as string;
  return fixture.open(name, {
    port: ports[index] as number,
    peers: ports,
    ifCopied: 'restored',
    // The long ping timeout delays automatic replacement, so that the tests can follow the manual advice.
    gossip: { dialBackoffMs: [10, 100], durableWatermarkIntervalMs: 100, pingTimeoutMs: 600_000 },
    // A long timeout prevents spurious elections on a busy machine.
    leader: { electionTimeoutMs: 2000 },
    buckets: { default: { policy: 'leader', forward: true }, plain: {} },
    ...more,
  });
}

async function openAll(more: Partial<ConfigInput> = {}): Promise<[Peer, Peer, Peer]> {
  const peers = await Promise.all([open(0, more), open(1, more), open(2, more)]);
  for (const peer of peers) {
    await eventually('all peers have the write', () => peer.set('seat', 'Ada', { acks: 3 }));
  }
  return peers;
}

const fetchText = (peer: Peer, path: string): Promise<string> =>
  fetch(peer.url + path).then(async (response) => `${response.status} ${await response.text()}`);

/** Runs the first command that each line of the report suggests. */
async function runAdvice(report: string): Promise<void> {
  const commands = report.split('\n').flatMap((line) => /`[^`]* (--url [^`]*)`/.exec(line)?.[1] ?? []);
  expect(commands).not.toEqual([]);
  for (const command of commands) {
    expect(await cli(command.split(' '))).toMatchObject({ code: 0, stderr: '' });
  }
}

const waitUntilHealthy = (peer: Peer): Promise<boolean> =>
  eventually('the health checks pass', async () => {
    const [headline] = checkHealthIgnoringLoad(await peer.clusterStatus());
    return headline.state === 'sync';
  });

test('a voter that lost its disk is reported, and the recommended commands repair it', async () => {
  const [one, , three] = await openAll();
  await three.close();
  rmSync(join(fixture.folder, 'node3'), { recursive: true });
  const wiped = await open(2);
  await eventually('the peer has the data, but waits for its vote', async () =>
    (await fetchText(wiped, '/readyz')).includes("catching up as a voter of 'default'"),
  );
  await eventually('the voter is reported', async () =>
    (await one.voters()).voters.some(({ state }) => state === 'replaced'),
  );
  await eventually('the bucket has a leader', () => one.set('seat', 'Bob'));
  await eventually(
    'the former member is reported',
    async () => (await one.status()).replacedMembers?.length === 1,
  );
  const metrics = await fetchText(one, '/metrics');
  expect(metrics).toContain('rumeur_voter_failure_tolerance{bucket="default"} 0');
  expect(metrics).toContain('rumeur_voters_missing{bucket="default"} 1');
  expect(metrics).toContain('rumeur_replaced_members 1');
  const { stdout } = await cli(['--url', one.url, 'status', '--cluster']);
  expect(stdout).toContain('The bucket default is missing the voter node3: no more may fail');
  await runAdvice(stdout);
  await waitUntilHealthy(one);
  await wiped.whenReady();
  expect((await one.voters()).failureTolerance).toBe(1);
  expect((await one.set('seat', 'Eve', { acks: 'all' })).ackedBy).toHaveLength(3);
});

/** Restores the whole cluster from copies, as in docs/guides/replace-peer.md. */
async function restoreFiles(peers: readonly Peer[]): Promise<void> {
  await Promise.all(peers.map((peer) => peer.close()));
  cpSync(join(fixture.folder, 'node1'), join(fixture.folder, 'backup'), { recursive: true });
  for (const name of NAMES) {
    for (const file of readdirSync(join(fixture.folder, name))) {
      if (file !== 'keys') rmSync(join(fixture.folder, name, file), { recursive: true });
    }
  }
  for (const file of readdirSync(join(fixture.folder, 'backup'))) {
    if (file !== 'keys') {
      renameSync(join(fixture.folder, 'backup', file), join(fixture.folder, 'node1', file));
    }
  }
}

test('after a restore, every status report shows that writes fail and names the recovery command', async () => {
  await restoreFiles(await openAll());
  const peers = await Promise.all([open(0), open(1), open(2)]);
  for (const peer of peers) {
    await eventually('all voters are known to be lost', async () => {
      const { voters } = await peer.voters();
      return voters.length === 3 && voters.every(({ state }) => state === 'replaced');
    });
    // No voter is left, and the quorum is two.
    expect(await peer.voters()).toMatchObject({ leader: null, failureTolerance: -2 });
    expect(await fetchText(peer, '/readyz?writes')).toMatch(
      /^503 [^]*writes failed.*voters default --recover-quorum/,
    );
    const metrics = await fetchText(peer, '/metrics');
    expect(metrics).toContain('rumeur_has_leader{bucket="default"} 0');
    expect(metrics).toMatch(/rumeur_writable\{bucket="default"\} 0\nrumeur_writable\{bucket="plain"\} 1/);
  }
  const hint = expect.stringContaining('--recover-quorum');
  await expect(peers[0].set('seat', 'Bob', { timeoutMs: 50 })).rejects.toMatchObject({ hint });
  const [headline] = checkHealthIgnoringLoad(await peers[0].clusterStatus());
  expect(headline).toMatchObject({ hint });
  const status = await cli(['--url', peers[0].url, 'status']);
  expect(status.stdout).toMatch(/writes fail, NOT_LEADER.*--recover-quorum/);
});

test('a bucket without a leader does not fail the readiness probe', async () => {
  const [one, ...others] = await openAll();
  await eventually('the peer is ready', async () => (await fetchText(one, '/readyz?writes')) === '200 ok\n');
  await Promise.all(others.map((peer) => peer.close()));
  await eventually('writes would fail', async () =>
    (await fetchText(one, '/readyz?writes')).startsWith('503'),
  );
  expect(await fetchText(one, '/readyz')).toMatch(
    /^200 [^]*\[!\]writes would fail: NOT_LEADER.*cannot reach node2 or node3/,
  );
});

test.each(['off', 'required'] as const)(
  'the restore runbook brings back a cluster with security %s',
  async (mode) => {
    const secretFile = join(fixture.folder, 'secret');
    writeFileSync(secretFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    const config = mode === 'required' ? { security: { mode }, cluster: { secretFile } } : {};
    await restoreFiles(await openAll(config));
    const one = await open(0, config);
    await one.recoverQuorum({ bucket: 'default', acceptDataLoss: true });
    const others = await Promise.all([open(1, config), open(2, config)]);
    await Promise.all(others.map((peer) => peer.whenReady()));
    await eventually('all peers are voters again', () => one.setVoters([...NAMES]));
    // Poll, because the local peer reports a cluster member as replaced only after dialling that member's
    // address.
    await eventually(
      'all former members are reported',
      async () => (await one.status()).replacedMembers?.length === 3,
    );
    const { replacedMembers = [] } = await one.status();
    expect(replacedMembers.map(({ name }) => name).sort()).toEqual(NAMES);
    for (const { id } of replacedMembers) await one.removePeer(id, { evict: true });
    await waitUntilHealthy(one);
    expect(await others[0].get('seat')).toBe('Ada');
    expect((await others[1].set('seat', 'Bob', { acks: 'all' })).ackedBy).toHaveLength(3);
  },
);

test('a peer reports being out of sync when none of its neighbours respond', async () => {
  const config = { storage: 'memory', gossip: { pingMs: 50, pingTimeoutMs: 60_000 } } as const;
  const one = await fixture.openWith(config);
  const proxy = await Proxy.to(one.port);
  const two = await fixture.openWith({ ...config, peers: [proxy.port] });
  try {
    await eventually('the round trip is measured', async () => {
      const { inSync } = await two.status();
      if (!inSync) return false;
      const [neighbour] = await two.getPeers();
      return neighbour?.rttMs;
    });
    proxy.hold('both');
    await eventually('the neighbour is suspect', async () => (await two.getPeers())[0]?.state === 'suspect');
    expect((await two.status()).inSync).toBe(false);
  } finally {
    await proxy.close();
  }
});

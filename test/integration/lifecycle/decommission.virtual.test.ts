import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { DecommissionState } from '../../../src/services/lifecycle/decommission-state.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, type CliResult } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { http, waitForLeader } from '../../tools/voters.ts';
import { withTestCluster } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
let ports: number[];

beforeEach(async () => {
  ports = await findFreePorts(4);
});
afterEach(() => peers.close());

/** Opens `p<index>`. The first `voters` peers are the voters of `locks`, and the seeds. */
function open(index: number, voters: number, more: Partial<ConfigInput> = {}): Promise<Peer> {
  const buckets = { locks: { policy: 'leader', voters: ports.slice(0, voters), forward: true } } as const;
  return peers.open(`p${index}`, {
    security: { mode: 'off' },
    port: ports[index] as number,
    buckets,
    ...more,
  });
}

async function openAll({
  count,
  voters,
}: {
  count: number;
  voters: number;
}): Promise<[Peer, Peer, Peer, Peer]> {
  const all = await Promise.all(Array.from({ length: count }, (_, i) => open(i, voters)));
  await waitUntilAllAreMembers(all);
  await eventually('the bucket has a leader', () => all[0]?.set('seat', 'Ada', { bucket: 'locks' }));
  return all as [Peer, Peer, Peer, Peer];
}

async function waitUntilAllAreMembers(all: readonly Peer[]): Promise<void> {
  await waitUntilLinked(...all);
  for (const peer of all) await peer.set('member', peer.name, { acks: all.length, timeoutMs: 20_000 });
}

const decommission = (target: Peer, ...words: string[]): Promise<CliResult> =>
  cli(['--url', target.url, 'decommission', ...words]);
const listVoters = async (peer: Peer): Promise<string> =>
  (await peer.voters()).voters
    .map(({ name }) => name)
    .sort()
    .join();

const waitUntilForgotten = (gone: Peer, others: readonly Peer[]): Promise<unknown> =>
  eventually(`${gone.name} is forgotten`, async () => {
    for (const peer of others) {
      const neighbours = await peer.getPeers();
      const clusterStatus = await peer.clusterStatus();
      const rows = [...neighbours, ...clusterStatus.peers];
      if (rows.some(({ name }) => name === gone.name)) return false;
      const { inSync } = await peer.status();
      if (!inSync) return false;
    }
    return true;
  });

test('the leader retires under load, stays out after a restart, and joins again when emptied', async () => {
  const all = await openAll({ count: 4, voters: 3 });
  const leader = await waitForLeader(all);
  const spare = all[3];
  const index = all.indexOf(leader);
  const others = all.filter((peer) => peer !== leader);
  const names = others.map(({ name }) => name).join();
  expect((await decommission(leader, '--dry-run')).stdout).toMatch(
    /would decommission[^]*voters of 'locks'.*p3/,
  );

  let acknowledged = 0;
  const writeUntilRefused = async (): Promise<never> => {
    for (;;) {
      await leader.set('count', acknowledged + 1);
      acknowledged++;
    }
  };
  const writing = writeUntilRefused().catch((error: unknown) => error);
  // The command goes to another peer, so the CLI must find the leader by itself.
  const { code, stdout } = await decommission(spare, leader.name, '--json');
  expect(code).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({ id: leader.id, remaining: [] });
  expect(await writing).toMatchObject({ code: 'READ_ONLY' });
  await waitUntilForgotten(leader, others);
  expect(await spare.get('count')).toBe(acknowledged);
  await eventually('p3 has the vote', async () => (await listVoters(spare)) === names);
  expect((await spare.set('key', 1, { acks: 'all' })).ackedBy).toHaveLength(3);

  await leader.close();
  const restarted = await open(index, 3);
  const readiness = await fetch(`${restarted.url}/readyz`);
  expect(await readiness.text()).toContain('this peer was decommissioned');
  expect((await fetch(`${restarted.url}/livez`)).status).toBe(200);
  const repetitions = [await decommission(restarted), await decommission(spare, leader.name)];
  for (const again of repetitions) {
    expect(again).toMatchObject({ code: 0, stdout: `${leader.name} is decommissioned\n` });
  }

  await restarted.close();
  rmSync(join(peers.folder, leader.name), { recursive: true });
  const emptied = await open(index, 3);
  await waitUntilAllAreMembers([...others, emptied]);
}, 90_000);

test('a client keeps deleting, publishing and writing while its peer, the leader, starts to retire', async () => {
  const first = await open(0, 1);
  const second = await open(1, 1);
  await waitUntilAllAreMembers([first, second]);
  await waitForLeader([first, second]);
  const endpoints = [{ url: first.url, weight: 1_000 }, second.url];
  await using db = await connect({ endpoints, balance: 'weighted' });
  const call = (): Promise<unknown> =>
    Promise.all([db.publish('news', 1), db.delete('key'), db.set('seat', 'Bob', { bucket: 'locks' })]);
  await call();
  await http('POST', `${first.url}/peers/p0/decommission`);
  await expect(first.set('key', 1)).rejects.toMatchObject({ code: 'READ_ONLY' });
  await call();
  await eventually('the client has reconnected', async () => {
    const [endpoint] = await db.endpoints();
    return endpoint?.state === 'degraded';
  });
  await call();
});

test('an interrupted decommission survives a restart, and the command completes it', async () => {
  const [first, second] = await openAll({ count: 2, voters: 1 });
  await first.set('key', 1);
  await http('POST', `${first.url}/peers/p0/decommission`);
  await first.close();
  const restarted = await open(0, 1);
  await expect(restarted.set('key', 2)).rejects.toMatchObject({ code: 'READ_ONLY' });
  // A peer that is being decommissioned is not ready, and therefore not in sync.
  await eventually('the peers are linked', () => isLinked(restarted, second));
  expect(await decommission(restarted)).toMatchObject({ code: 0 });
  await waitUntilForgotten(first, [second]);
  expect(await listVoters(second)).toBe('p1');
  expect(await second.get('key')).toBe(1);
  expect(await second.get('seat', { bucket: 'locks', consistency: 'linearizable' })).toBe('Ada');
}, 90_000);

test('the last copy and the last voter are refused, and the peer stays in service', async () => {
  const only = await open(0, 1);
  await only.whenReady();
  expect(await decommission(only)).toMatchObject({ code: 4, stderr: expect.stringContaining('last voter') });
  const plain = await open(1, 1, { buckets: {} });
  await open(2, 1, { buckets: {}, peers: [plain.url], storage: 'memory' });
  expect(await decommission(plain)).toMatchObject({ code: 4, stderr: expect.stringContaining('last copy') });
  await Promise.all([only.set('key', 1), plain.set('key', 1)]);
});

test('a dead voter is replaced and evicted, with a warning', async () => {
  const [first, second, dead, spare] = await openAll({ count: 4, voters: 3 });
  await dead.close();
  await eventually('the link has closed', async () =>
    (await first.getPeers()).some(({ id, state }) => id === dead.id && state === 'down'),
  );
  expect(await decommission(first, 'p2')).toMatchObject({ code: 0, stderr: expect.stringContaining('lost') });
  await waitUntilForgotten(dead, [first, second, spare]);
  expect(await listVoters(first)).toBe('p0,p1,p3');
}, 90_000);

test('a secure peer revokes its key, and the members and tokens that it admitted stay valid', async () => {
  const inviter = await peers.open('inviter', { port: ports[0] as number });
  const one = await peers.openInvited('one', inviter);
  const two = await peers.openInvited('two', inviter);
  await waitUntilAllAreMembers([inviter, one, two]);
  const { token } = await inviter.createToken('app', { grants: ['read *:*', 'write *:*'] });
  const { fingerprint = '' } = await inviter.status();
  const config = { name: 'inviter', port: ports[0], dataDir: 'inviter', security: { mode: 'required' } };
  const path = peers.write('inviter.json', JSON.stringify(withTestCluster(config)));
  expect(await cli([path, 'decommission'])).toMatchObject({ code: 0 });
  await waitUntilForgotten(inviter, [one, two]);
  // The trust store nests each statement as a JSON string, so its quotes are escaped.
  await eventually('the key is evicted', () =>
    peers.read(two, 'trustStore').includes(`\\"evict\\",\\"subject\\":\\"${fingerprint}`),
  );
  const client = await connect(two.url, { token });
  expect((await client.set('key', 1, { acks: 'all' })).ackedBy).toHaveLength(2);
  await client.close();
  await inviter.close();
  const audit = readFileSync(join(peers.folder, 'inviter', 'audit', 'administration.ndjson'), 'utf8');
  expect(audit).toContain('"act":"decommission"');
}, 90_000);

test.each(['running', 'dead'])(
  'a %s copy of a secure peer retires, and the original stays',
  async (state) => {
    const original = await peers.open('original');
    const other = await peers.openInvited('other', original);
    cpSync(join(peers.folder, 'original', 'keys'), join(peers.folder, 'copy', 'keys'), { recursive: true });
    const copy = await peers.open('copy', { peers: [original.url, other.url] });
    await waitUntilAllAreMembers([original, other, copy]);
    if (state === 'dead') await copy.close();
    const target = state === 'dead' ? other : copy;
    const config = {
      name: target.name,
      port: target.port,
      dataDir: target.name,
      security: { mode: 'required' },
    };
    const path = peers.write('at.json', JSON.stringify(withTestCluster(config)));
    await eventually(
      'the command succeeds',
      async () => (await cli([path, 'decommission', 'copy'])).code === 0,
    );
    expect(peers.read(target, 'trustStore')).not.toContain('evict');
    await waitUntilForgotten(copy, [other]);
    await waitUntilAllAreMembers([original, other]);
  },
  90_000,
);

test('a peer is evicted only after another member has its last write', async () => {
  const config = { buckets: {}, gossip: { discovery: false } };
  const stayer = await open(0, 1, config);
  const proxy = peers.track(await Proxy.to(stayer.port));
  const leaver = await open(1, 1, { ...config, peers: [proxy.port] });
  await waitUntilAllAreMembers([stayer, leaver]);
  const runNextStep = async (): Promise<Record<string, unknown>> => {
    const [, reply] = await http('POST', `${leaver.url}/peers/p1/decommission`);
    return reply;
  };

  // Without a working link, the decommission does not start.
  proxy.hold('both');
  expect(await runNextStep()).toMatchObject({
    code: 'INVALID_STATE',
    error: expect.stringContaining('last copy'),
  });
  proxy.heal();

  // The link fails after the checks have passed, just before the peer starts to refuse writes.
  const enter = jest.spyOn(DecommissionState.prototype, 'enter');
  enter.mockImplementation(async function (this: DecommissionState, stage) {
    enter.mockRestore();
    proxy.hold('both');
    await leaver.set('last', 'write');
    await this.enter(stage);
  });
  await eventually('the decommission starts', async () => 'performed' in (await runNextStep()));
  expect(await runNextStep()).toMatchObject({ code: 'QUORUM_NOT_REACHED' });
  expect(await stayer.get('last')).toBeUndefined();

  proxy.heal();
  await eventually('the command succeeds', async () => (await decommission(leaver)).code === 0);
  await waitUntilForgotten(leaver, [stayer]);
  expect(await stayer.get('last')).toBe('write');
}, 90_000);

import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { extractRecords } from '../../tools/export-file.ts';
import { ApiValidator } from '../../tools/api-validator.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, type CliResult, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { http } from '../../tools/voters.ts';

// Some tests start several processes in turn, and each start takes seconds on a busy machine.
jest.setTimeout(60_000);

/*
 * The tests run in order and share three peer processes, which are configured only by environment variables.
 */

const cluster = new Cluster();
let node1: TestPeer;
let node2: TestPeer;
let node3: TestPeer;
let description: ApiValidator;

beforeAll(async () => {
  const ports = await findFreePorts(3);
  for (const [i, port] of ports.entries()) {
    const node = cluster.configure(`node${i + 1}`, { port });
    node.isConfiguredByEnv = true;
    node.env = {
      NODE_ID: node.name,
      PORT: String(port),
      PEERS: ports.filter((other) => other !== port).join(),
      RUMEUR_BUCKETS: '{ "default": { "policy": "leader", "forward": false, "consistency": "stale" } }',
      // A long election timeout prevents spurious elections on a busy machine, so node1 leads until it is
      // killed.
      ELECTION_TIMEOUT_MS: '2000',
      RUMEUR_DATA_DIR: node.dataDir,
    };
  }
  [node1, node2, node3] = cluster.peers as [TestPeer, TestPeer, TestPeer];
  await Promise.all(cluster.peers.map((node) => node.start()));
  const waitUntilReady = ({ url }: TestPeer): Promise<boolean> =>
    eventually('the node is ready', async () => (await fetch(`${url}/readyz`)).ok);
  await Promise.all(cluster.peers.map(waitUntilReady));
  description = await ApiValidator.fetch(node1.url);
});
afterAll(() => cluster.stop());

async function send(
  { url }: TestPeer,
  method: string,
  path: string,
  body?: unknown,
): ReturnType<typeof http> {
  const response = await http(method, url + path, body);
  expect(description.validateResponse(method, path, ...response)).toBeUndefined();
  return response;
}

const readStatus = async (node: TestPeer): Promise<Record<string, unknown>> => {
  const [, body] = await send(node, 'GET', '/status');
  return body;
};

const lock = (...words: string[]): Promise<CliResult> =>
  cli([node1.config, 'lock', ...words], { cwd: cluster.folder });

/** Runs a script under a lock until it receives a signal. Returns the pid of the `lock` command. */
async function holdLock(name: string, ttl: string): Promise<{ pid: number; ended: Promise<CliResult> }> {
  // The script writes the pid of its parent to a file, then waits. On SIGTERM, it exits with code 7.
  const script = `trap 'exit 7' TERM; tail -f /dev/null & echo $PPID > ${name}; wait`;
  const ended = lock(name, '--ttl', ttl, '--', 'sh', '-c', script);
  const pid = await eventually('the script has started', () =>
    Number(readFileSync(join(cluster.folder, name), 'utf8')),
  );
  return {
    pid,
    ended,
  };
}

test('node1 is the leader and accepts writes; followers serve reads and name the leader', async () => {
  const leaderId = 'node1';
  expect(await send(node1, 'PUT', '/key/a', 1)).toMatchObject([
    200,
    { success: true, key: 'a', value: 1, leaderId },
  ]);
  expect(await readStatus(node1)).toMatchObject({
    nodeId: 'node1',
    role: 'leader',
    leaderId,
    totalKeys: 1,
    keys: ['a'],
  });
  for (const node of [node2, node3]) {
    expect(await send(node, 'GET', '/key/a?consistency=linearizable')).toMatchObject([
      200,
      { value: 1, nodeRole: 'follower' },
    ]);
    const refusal = [
      503,
      { error: 'Not the leader', currentRole: 'follower', leaderId, leaderUrl: node1.url },
    ];
    expect(await send(node, 'PUT', '/key/a', 2)).toMatchObject(refusal);
    expect(await send(node, 'DELETE', '/key/a')).toMatchObject(refusal);
  }
  expect(await send(node1, 'DELETE', '/key/a')).toMatchObject([200, { success: true, key: 'a', leaderId }]);
});

test('a write waits for the requested acks, and acks=1 does not wait for a majority', async () => {
  const [, withThreeAcks] = await send(node1, 'PUT', '/key/w?acks=3', 1);
  expect(withThreeAcks['ackedBy']).toHaveLength(3);
  const [, withMajority] = await send(node1, 'PUT', '/key/w?acks=majority', 2);
  expect(withMajority).not.toHaveProperty('ackedBy');
  const signalFollowers = (name: string): void =>
    [node2, node3].forEach(({ pid }) => process.kill(pid as number, name));
  signalFollowers('SIGSTOP');
  const both = Promise.all(
    ['acks=1', 'timeoutMs=500'].map((query) => http('PUT', `${node1.url}/key/w?${query}`, 3)),
  );
  const responses = await both.finally(() => signalFollowers('SIGCONT'));
  expect(responses).toMatchObject([
    [200, {}],
    [504, { code: 'OUTCOME_UNKNOWN' }],
  ]);
  await send(node1, 'DELETE', '/key/w');
});

test('the CLI supports conditions and linearizable reads, and passes a fencing token to a program', async () => {
  const created = await node1.cli('set', 'seat', 'Ada', '--if-absent', '--json');
  const { version } = JSON.parse(created.stdout) as {
    version: string;
  };
  expect(await node1.cli('set', 'seat', 'Bob', '--if-absent')).toMatchObject({ code: 4 });
  expect(await node1.cli('set', 'seat', 'Eve', '--if-version', version)).toMatchObject({ code: 0 });
  expect(await node1.cli('delete', 'seat', '--if-version', version)).toMatchObject({ code: 4 });
  expect((await node2.cli('get', 'seat', '--consistency', 'linearizable')).stdout).toBe('Eve\n');
  const exported = await node2.cli('export', '-', '--consistency', 'linearizable');
  expect(extractRecords(exported.stdout)).toBe('{"key":"seat","value":"Eve"}\n');
  expect((await node2.cli('status')).stdout).toContain('bucket default: node1 leads');
  expect(await lock('t', '--', 'sh', '-c', 'echo $RUMEUR_FENCING_TOKEN; exit 9')).toMatchObject({
    code: 9,
    stdout: expect.stringMatching(/^\d+\n$/),
  });
});

test('a lock command that was paused beyond its TTL terminates its program', async () => {
  const { pid, ended } = await holdLock('stopped', '3s');
  process.kill(pid, 'SIGSTOP');
  const takeover = send(node2, 'POST', '/locks/stopped?timeoutMs=15000');
  const [status] = await takeover.finally(() => process.kill(pid, 'SIGCONT'));
  expect(status).toBe(200);
  expect(await ended).toMatchObject({ code: 4, stderr: expect.stringContaining('LOCK_LOST') });
});

test('when node1 dies a new leader takes over; node1 returns as a follower with all data and its lock', async () => {
  // The holder can renew its lock only through node1, so the TTL must outlast the restart.
  const { pid, ended } = await holdLock('backup', '60s');
  const { term } = await readStatus(node1);
  await node1.kill();
  const leader = (await eventually('a new leader is elected', async () => {
    const { leaderId } = await readStatus(node2);
    return [node2, node3].find(({ name }) => name === leaderId);
  })) as TestPeer;
  expect((await readStatus(leader))['term']).toBeGreaterThan(term as number);
  await leader.set('b', 2);
  await node1.start();
  // If node1 and the leader dial each other at once, they close one of the two links. A request in flight on
  // that link fails with NOT_LEADER, even if node1 has already heard from the leader.
  await eventually('node1 reaches the leader', () => node1.value('locks'));
  expect(await send(node1, 'GET', '/key/b?consistency=linearizable')).toMatchObject([
    200,
    { value: 2, nodeRole: 'follower' },
  ]);
  expect((await node1.cli('locks')).stdout).toMatch(/^backup +exclusive +node1 +\d+$/m);
  expect(await lock('backup', '--if-available', '--', 'touch', 'second')).toMatchObject({ code: 4 });
  expect(existsSync(join(cluster.folder, 'second'))).toBe(false);
  process.kill(pid, 'SIGTERM');
  expect(await ended).toMatchObject({ code: 7 });
});

test('without a majority, writes fail and reads succeed until an operator recovers the quorum', async () => {
  await Promise.all([node2.kill(), node3.kill()]);
  await eventually('there is no leader', async () => (await readStatus(node1))['leaderId'] === null);
  const plan = await node1.cli('voters', 'default', '--recover-quorum');
  expect(plan).toMatchObject({ code: 4, stdout: expect.stringMatching(/^Nothing was done.*node2, node3/s) });
  expect(await send(node1, 'PUT', '/key/b', 3)).toMatchObject([
    503,
    { code: 'NOT_LEADER', leaderId: 'Unknown' },
  ]);
  expect(await send(node1, 'GET', '/key/b')).toMatchObject([200, { value: 2 }]);
  const done = await node1.cli('voters', 'default', '--recover-quorum', '--accept-data-loss');
  expect(done).toMatchObject({ code: 0, stdout: expect.stringMatching(/may be missing .*node2, node3/) });
  expect(await eventually('writes are accepted', () => node1.value('incr', 'b'))).toMatchObject({ value: 3 });
  expect(await send(node1, 'PUT', '/voters', ['node1'])).toMatchObject([
    200,
    { voters: [{ name: 'node1' }] },
  ]);
  expect((await node1.cli('voters')).stdout).toMatch(/^node1 .* leader$/m);
});

import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { extractRecords } from '../tools/export-file.js';
import { Description } from '../tools/described.js';
import { eventually } from '../tools/eventually.js';
import { cli, type CliResult, Cluster, type PeerProcess } from '../tools/peer-process.js';
import { findFreePorts } from '../tools/ports.js';
import { http } from '../tools/voters.js';

/* One story in the order of its tests: three processes, set up by the environment alone. */

const cluster = new Cluster();
let node1: PeerProcess, node2: PeerProcess, node3: PeerProcess;
let description: Description;

beforeAll(async () => {
  const ports = await findFreePorts(3);
  for (const [i, port] of ports.entries()) {
    const node = cluster.configure(`node${i + 1}`, { port });
    node.isOfEnv = true;
    node.env = {
      NODE_ID: node.name,
      PORT: String(port),
      PEERS: ports.filter((other) => other !== port).join(),
      RUMEUR_BUCKETS: '{ "default": { "policy": "leader" } }',
      // On a busy machine node1 is to lead until it is killed.
      ELECTION_TIMEOUT_MS: '2000',
      RUMEUR_DATA_DIR: node.dataDir,
    };
  }
  [node1, node2, node3] = cluster.peers as [PeerProcess, PeerProcess, PeerProcess];
  await Promise.all(cluster.peers.map((node) => node.start()));
  await Promise.all(
    cluster.peers.map(({ url }) => eventually('it is ready', async () => (await fetch(`${url}/readyz`)).ok)),
  );
  description = await Description.of(node1.url);
});
afterAll(() => cluster.stop());

async function ask(
  { url }: PeerProcess,
  method: string,
  path: string,
  body?: unknown,
): ReturnType<typeof http> {
  const answer = await http(method, url + path, body);
  expect(description.answerProblem(method, path, ...answer)).toBeUndefined();
  return answer;
}

const statusOf = async (node: PeerProcess): Promise<Record<string, unknown>> =>
  (await ask(node, 'GET', '/status'))[1];

const lock = (...words: string[]): Promise<CliResult> =>
  cli([node1.config, 'lock', ...words], { cwd: cluster.folder });

/** A script under a lock that ends by a signal alone, and the process of the command that holds it. */
async function holding(name: string, ttl: string): Promise<{ pid: number; ended: Promise<CliResult> }> {
  const ended = lock(
    name,
    '--ttl',
    ttl,
    '--',
    'sh',
    '-c',
    `trap 'exit 7' TERM; tail -f /dev/null & echo $PPID > ${name}; wait`,
  );
  return {
    pid: await eventually('it runs', () => Number(readFileSync(join(cluster.folder, name), 'utf8'))),
    ended,
  };
}

test('node1 leads and takes writes; the others answer reads, and name it', async () => {
  const leaderId = 'node1';
  expect(await ask(node1, 'PUT', '/key/a', 1)).toMatchObject([
    200,
    { success: true, key: 'a', value: 1, leaderId },
  ]);
  expect(await statusOf(node1)).toMatchObject({
    nodeId: 'node1',
    role: 'leader',
    leaderId,
    totalKeys: 1,
    keys: ['a'],
  });
  for (const node of [node2, node3]) {
    expect(await ask(node, 'GET', '/key/a?consistency=linearizable')).toMatchObject([
      200,
      { value: 1, nodeRole: 'follower' },
    ]);
    const refusal = [
      503,
      { error: 'Not the leader', currentRole: 'follower', leaderId, leaderUrl: node1.url },
    ];
    expect(await ask(node, 'PUT', '/key/a', 2)).toMatchObject(refusal);
    expect(await ask(node, 'DELETE', '/key/a')).toMatchObject(refusal);
  }
  expect(await ask(node1, 'DELETE', '/key/a')).toMatchObject([200, { success: true, key: 'a', leaderId }]);
});

test('a write waits for as many as it says: for one, not even for a majority', async () => {
  expect((await ask(node1, 'PUT', '/key/w?acks=3', 1))[1]['ackedBy']).toHaveLength(3);
  expect((await ask(node1, 'PUT', '/key/w?acks=majority', 2))[1]).not.toHaveProperty('ackedBy');
  const signal = (name: string): void =>
    [node2, node3].forEach(({ pid }) => process.kill(pid as number, name));
  signal('SIGSTOP');
  const both = Promise.all(
    ['acks=1', 'timeoutMs=20'].map((query) => http('PUT', `${node1.url}/key/w?${query}`, 3)),
  );
  expect(await both.finally(() => signal('SIGCONT'))).toMatchObject([
    [200, {}],
    [504, { code: 'OUTCOME_UNKNOWN' }],
  ]);
  await ask(node1, 'DELETE', '/key/w');
});

test('commands have conditions, read at the leader, and hand a token to a program', async () => {
  const { version } = JSON.parse((await node1.cli('set', 'seat', 'Ada', '--if-absent', '--json')).stdout) as {
    version: string;
  };
  expect(await node1.cli('set', 'seat', 'Bob', '--if-absent')).toMatchObject({ code: 4 });
  expect(await node1.cli('set', 'seat', 'Eve', '--if-version', version)).toMatchObject({ code: 0 });
  expect(await node1.cli('delete', 'seat', '--if-version', version)).toMatchObject({ code: 4 });
  expect((await node2.cli('get', 'seat', '--consistency', 'linearizable')).stdout).toBe('Eve\n');
  expect(extractRecords((await node2.cli('export', '-', '--consistency', 'linearizable')).stdout)).toBe(
    '{"key":"seat","value":"Eve"}\n',
  );
  expect((await node2.cli('status')).stdout).toContain('bucket default: node1 leads');
  expect(await lock('t', '--', 'sh', '-c', 'echo $RUMEUR_FENCING_TOKEN; exit 9')).toMatchObject({
    code: 9,
    stdout: expect.stringMatching(/^\d+\n$/),
  });
});

test('a command that was stopped for longer than its lock lasts ends its program', async () => {
  const { pid, ended } = await holding('stopped', '600ms');
  process.kill(pid, 'SIGSTOP');
  const [status] = await ask(node2, 'POST', '/locks/stopped?timeoutMs=5000').finally(() =>
    process.kill(pid, 'SIGCONT'),
  );
  expect([status, await ended]).toMatchObject([
    200,
    { code: 4, stderr: expect.stringContaining('LOCK_LOST') },
  ]);
});

test('node1 dies: another leads a higher term; it comes back as a follower with everything, and its lock', async () => {
  const { pid, ended } = await holding('backup', '20s');
  const { term } = await statusOf(node1);
  await node1.kill();
  const leader = (await eventually('another one leads', async () => {
    const { leaderId } = await statusOf(node2);
    return [node2, node3].find(({ name }) => name === leaderId);
  })) as PeerProcess;
  expect((await statusOf(leader))['term']).toBeGreaterThan(term as number);
  await leader.set('b', 2);
  await node1.start();
  expect(await ask(node1, 'GET', '/key/b?consistency=linearizable')).toMatchObject([
    200,
    { value: 2, nodeRole: 'follower' },
  ]);
  expect((await node1.cli('locks')).stdout).toMatch(/^backup +exclusive +node1 +\d+$/m);
  expect(await lock('backup', '--if-available', '--', 'touch', 'second')).toMatchObject({ code: 4 });
  expect(existsSync(join(cluster.folder, 'second'))).toBe(false);
  process.kill(pid, 'SIGTERM');
  expect(await ended).toMatchObject({ code: 7 });
});

test('with two gone writes are refused and reads answered, until an operator recovers the quorum', async () => {
  await Promise.all([node2.kill(), node3.kill()]);
  await eventually('there is no leader', async () => (await statusOf(node1))['leaderId'] === null);
  const plan = await node1.cli('voters', 'default', '--recover-quorum');
  expect(plan).toMatchObject({ code: 4, stdout: expect.stringMatching(/^Nothing was done.*node2, node3/s) });
  expect(await ask(node1, 'PUT', '/key/b', 3)).toMatchObject([
    503,
    { code: 'NOT_LEADER', leaderId: 'Unknown' },
  ]);
  expect(await ask(node1, 'GET', '/key/b')).toMatchObject([200, { value: 2 }]);
  const done = await node1.cli('voters', 'default', '--recover-quorum', '--accept-data-loss');
  expect(done).toMatchObject({ code: 0, stdout: expect.stringMatching(/may be missing .*node2, node3/) });
  expect(await eventually('it takes writes', () => node1.value('incr', 'b'))).toMatchObject({ value: 3 });
  expect(await ask(node1, 'PUT', '/voters', ['node1'])).toMatchObject([200, { voters: [{ name: 'node1' }] }]);
  expect((await node1.cli('voters')).stdout).toMatch(/^node1 .* leader$/m);
});

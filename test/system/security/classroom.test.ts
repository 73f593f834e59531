import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';

const CLASS_SIZE = 6;

const cluster = new Cluster();
let teacher: TestPeer;

jest.setTimeout(180_000);

const createLaptop = (): string => mkdtempSync(join(cluster.folder, 'laptop-'));
const readName = (laptop: string): string =>
  (JSON.parse(readFileSync(join(laptop, 'rumeur.json'), 'utf8')) as { name: string }).name;
const invite = async (uses: number): Promise<string> =>
  (await teacher.cli('invite', '--uses', String(uses))).stdout.trim();

async function configure(name: string): Promise<TestPeer> {
  const [port = 0] = await findFreePorts(1);
  return cluster.configure(name, { port, security: { mode: 'required' } });
}

beforeAll(async () => {
  teacher = await configure('teacher');
  await teacher.start();
});
afterAll(() => cluster.stop());

test('laptops with one host name join at once, and get different names', async () => {
  const invitation = await invite(CLASS_SIZE);
  const laptops = Array.from({ length: CLASS_SIZE }, createLaptop);
  const results = await Promise.all(laptops.map((cwd) => cli(['join', invitation], { cwd })));
  expect(results.filter(({ code }) => code !== 0)).toEqual([]);
  const names = laptops.map(readName);
  expect(new Set(names).size).toBe(CLASS_SIZE);
  const members = JSON.parse((await teacher.cli('getPeers', '--json')).stdout) as { name: string }[];
  expect(members.map(({ name }) => name).sort()).toEqual(names.sort());
  const late = await cli(['join', invitation], { cwd: createLaptop() });
  expect(late.stderr).toContain('no uses left');
});

test('join reads the invitation from stdin, and writes a config that logs no keys', async () => {
  const cwd = createLaptop();
  expect(await cli(['join'], { cwd, input: await invite(1) })).toMatchObject({ code: 0 });
  expect(JSON.parse(readFileSync(join(cwd, 'rumeur.json'), 'utf8'))).not.toHaveProperty('log');
});

test('join warns if a config has the name of a member', async () => {
  const [port = 0] = await findFreePorts(1);
  const twin = cluster.configure('twin', {
    name: 'teacher',
    dataDir: 'twin',
    port,
    security: { mode: 'required' },
  });
  expect((await twin.cli('join', await invite(2))).stderr).toContain('another member is also named teacher');
});

test('invite prints the command that revokes the invitation', async () => {
  const { stdout, stderr } = await teacher.cli('invite', '--uses', '30');
  const id = /invite revoke (\w+)/.exec(stderr)?.[1] ?? '';
  expect((await teacher.cli('invite', 'list')).stdout).toMatch(new RegExp(`^${id} +30 of 30 +until`, 'm'));
  expect((await teacher.cli('invite', 'revoke', id, '--uses', '1')).code).toBe(2);
  expect((await teacher.cli('invite', 'revoke', id)).stdout).toBe('OK\n');
  expect((await cli(['join', stdout], { cwd: createLaptop() })).stderr).toContain('revoked');
});

test('a crash of the inviter gives no use back', async () => {
  const invitation = await invite(2);
  expect((await cli(['join', invitation], { cwd: createLaptop() })).code).toBe(0);
  await teacher.kill();
  await teacher.start();
  expect((await cli(['join', invitation], { cwd: createLaptop() })).stderr).toContain('restarted');
});

test('join refuses to merge the last class into the next one, and leaves the invitation unused', async () => {
  const former = await configure('former');
  const student = await configure('student');
  const other = await configure('other');
  await former.start();
  await student.cli('join', (await former.cli('invite')).stdout);
  await student.start();
  await student.cli('wait', '--synced');
  await student.kill('SIGTERM');
  await student.start();
  expect(student.log).not.toContain('seeds-replaced');
  const invitation = await invite(1);
  const refusal = { code: 4, stderr: expect.stringMatching(/"former".*reset --accept-data-loss.*--merge/) };
  expect(await student.cli('join', invitation)).toMatchObject(refusal);
  await student.kill();
  expect(await student.cli('join', invitation)).toMatchObject(refusal);
  expect(await other.cli('join', invitation)).toMatchObject({ code: 0 });
  expect(await student.cli('join', '--merge', await invite(1))).toMatchObject({ code: 0 });
  await former.kill();
});

test('a member needs no option for an inviter that joined while it was offline', async () => {
  const absent = await configure('absent');
  const helper = await configure('helper');
  await absent.cli('join', await invite(1));
  await helper.cli('join', await invite(1));
  await helper.start();
  await eventually('it knows all members', async () =>
    (await helper.cli('getPeers')).stdout.includes('absent'),
  );
  expect(await absent.cli('join', (await helper.cli('invite')).stdout)).toMatchObject({ code: 0 });
  await helper.kill();
});

test('the log of an evicted student has one command, which names its config', async () => {
  const student = await configure('evicted');
  await student.cli('join', await invite(1));
  await teacher.cli('removePeer', 'evicted', '--evict');
  await student.start();
  await eventually('the student is refused', () => student.log.includes('permanently evicted'));
  expect(student.log).not.toContain('config>');
  expect(student.log).toMatch(/evicted.json reset --accept-data-loss/);
  await student.kill();
});

import { afterEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { parseInvitation } from '../../../src/protocol/invitation.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Without discovery, the students do not spend the test's time on links to each other. */
const STAR = { gossip: { discovery: false } };

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());
jest.setTimeout(120_000);

const refused = (why: string): Record<string, unknown> => ({ details: { refused: why } });
const openStudents = (count: number): Promise<Peer[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => peers.open(`student${i}`, STAR)));

test('an invitation admits exactly its number of peers, if more join at once from one address', async () => {
  const teacher = await peers.open('teacher', STAR);
  const students = await openStudents(23);
  const { invitation } = await teacher.invite({ uses: 20 });
  const results = await Promise.allSettled(students.map((student) => student.join(invitation)));
  const failure = { reason: { ...refused('usedUp'), hint: expect.not.stringContaining('intruder') } };
  expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([failure, failure, failure]);
  expect(await teacher.getPeers()).toHaveLength(20);
  expect(await teacher.invitations()).toMatchObject([{ uses: 20, usesLeft: 0 }]);
});

test('a peer that joins again takes no second use, even when none is left', async () => {
  const teacher = await peers.open('teacher');
  const [first, second] = await Promise.all([peers.open('first'), peers.open('second')]);
  const { invitation } = await teacher.invite({ uses: 2 });
  await first.join(invitation);
  await first.join(invitation);
  expect(await teacher.invitations()).toMatchObject([{ usesLeft: 1 }]);
  await second.join(invitation);
  await first.join(invitation);
});

test('neither another member nor the restarted inviter accepts the invitation', async () => {
  const teacher = await peers.open('teacher');
  const [first, second] = await Promise.all([peers.open('first'), peers.open('second')]);
  const { invitation } = await teacher.invite({ uses: 2 });
  const { port } = teacher;
  await first.join(invitation);
  const redirected = invitation.replace(`:${port}`, `:${first.port}`);
  await expect(second.join(redirected)).rejects.toMatchObject(refused('impostor'));
  await teacher.close();
  const restarted = await peers.open('teacher', { port });
  await expect(second.join(invitation)).rejects.toMatchObject(refused('uninvited'));
  expect(await restarted.invitations()).toEqual([]);
});

test('a revoked invitation admits no further peer, and its members and other invitations stay', async () => {
  const teacher = await peers.open('teacher');
  const [first, second] = await Promise.all([peers.open('first'), peers.open('second')]);
  const { invitation, id } = await teacher.invite({ uses: 5 });
  const other = await teacher.invite();
  await first.join(invitation);
  await teacher.revokeInvitation(id);
  await expect(second.join(invitation)).rejects.toThrow('revoked');
  await expect(teacher.revokeInvitation(id)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await teacher.getPeers()).toMatchObject([{ name: 'first' }]);
  await second.join(other.invitation);
});

test('the list has no secret, and omits an invitation that has expired with uses left', async () => {
  let aheadMs = 0;
  const teacher = await peers.open('teacher', {}, { clock: () => Date.now() + aheadMs });
  const student = await peers.open('student');
  const { invitation, id, expiresAt } = await teacher.invite({ uses: 5, ttlMs: 20_000 });
  expect(await teacher.invitations()).toEqual([{ id, expiresAt, uses: 5, usesLeft: 5, labels: {} }]);
  expect(parseInvitation(invitation).secret).not.toContain(id);
  aheadMs = 21_000;
  await expect(student.join(invitation)).rejects.toMatchObject(refused('expired'));
  expect(await teacher.invitations()).toEqual([]);
});

test.each([0, -1, 1.5, 101, NaN, '3'])('uses must not be %p', async (uses) => {
  const teacher = await peers.open('teacher');
  await expect(teacher.invite({ uses: uses as number })).rejects.toThrow(/"uses" must be .*1.* 100/);
});

test('HTTP creates, lists and revokes invitations', async () => {
  const teacher = await peers.open('teacher');
  const headers = { authorization: `Bearer ${peers.read(teacher, 'adminToken')}` };
  const request = async (method: string, path: string): Promise<unknown> =>
    (await fetch(`${teacher.url}/invitations${path}`, { method, headers })).json();
  const { id } = (await request('POST', '?uses=3')) as { id: string };
  expect(await request('GET', '')).toMatchObject([{ id, usesLeft: 3 }]);
  await request('DELETE', `/${id}`);
  expect(await request('GET', '')).toEqual([]);
});

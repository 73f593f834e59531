import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { eventually } from '../../tools/eventually.ts';
import { formatStatus } from '../../../cli/commands/status.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const getFingerprint = async (peer: Peer): Promise<string> => (await peer.status()).fingerprint ?? '';
const refused = (why: string): Record<string, unknown> => ({ details: { refused: why } });

test('a peer invited by one member links to all members, with only a host in its config', async () => {
  const config = { host: '0.0.0.0', security: {} };
  const a = await peers.open('a', config);
  await a.set('city', 'Lyon');
  const b = await peers.openInvited('b', a, config);
  const c = await peers.open('c', config);
  const { invitation } = await a.invite();
  expect(await c.join(invitation)).toMatchObject({
    cluster: TEST_CLUSTER,
    members: ['a', 'b'],
  });
  await waitUntilLinked(a, b, c);
  expect(await c.get('city')).toBe('Lyon');
  const neighbours = await c.getPeers();
  const expectedFingerprints = await Promise.all([a, b].map(getFingerprint));
  expect(neighbours.map(({ fingerprint }) => fingerprint).sort()).toEqual(expectedFingerprints.sort());
  expect(Object.keys((await c.status()).buckets)).toEqual(['default']);
  await expect(c.get('k', { bucket: 'rumeur-trust' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
  const keys = join(peers.folder, 'c', 'keys');
  const groupAndOtherPermissions = readdirSync(keys).map((file) => statSync(join(keys, file)).mode & 0o77);
  expect(groupAndOtherPermissions).toEqual([0, 0, 0, 0]);
});

test('an invitation works only once, only at its issuer and only until it expires; failed attempts do not consume it', async () => {
  let aheadMs = 0;
  const a = await peers.open('a', {}, { clock: () => Date.now() + aheadMs });
  const [b, c] = await Promise.all([peers.open('b'), peers.open('c')]);
  const { invitation } = await a.invite();
  await expect(b.join(invitation.slice(0, -9))).rejects.toThrow('is truncated: it has 59 of the 68');
  const redirected = invitation.replace(`:${a.port}`, `:${c.port}`);
  await expect(b.join(redirected)).rejects.toMatchObject(refused('impostor'));
  aheadMs = 120_000;
  await expect(b.join(invitation)).rejects.toMatchObject({ code: 'CLOCK_DRIFT' });
  aheadMs = 0;
  const both = await Promise.allSettled(
    [b, c].map((peer) => {
      const lineWrapped = invitation.replace('#', '#\n');
      return peer.join(lineWrapped);
    }),
  );
  expect(both.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: refused('used') }]);
  const brief = await a.invite({ ttlMs: 20_000 });
  aheadMs = 21_000;
  await expect(c.join(brief.invitation)).rejects.toMatchObject(refused('expired'));
});

test.each(['a', 'b'])('a join keeps failing until %s has stored the admission', async (name) => {
  const [a, b] = await Promise.all([peers.open('a'), peers.open('b')]);
  await eventually('the first trust record is saved', () => peers.read({ name }, 'trustStore'));
  const file = join(peers.folder, name, 'keys', 'register.ndjson');
  rmSync(file);
  // A directory at this path makes every write to the file fail.
  mkdirSync(file);
  const { invitation } = await a.invite();
  await expect(b.join(invitation)).rejects.toThrow('cannot join');
  await expect(b.join(invitation)).rejects.toThrow('cannot join');
  rmSync(file, { recursive: true });
  await b.join(invitation);
  const admitted = name === 'a' ? b : a;
  expect(peers.read({ name }, 'trustStore')).toContain(await getFingerprint(admitted));
});

test('an evicted key loses all links and cannot return, but the peers that it invited stay', async () => {
  const a = await peers.open('a');
  const b = await peers.openInvited('b', a);
  const c = await peers.openInvited('c', b);
  await waitUntilLinked(a, b, c);
  await a.removePeer(await getFingerprint(b), { evict: true });
  await eventually('b has lost its links', async () => !(await isLinked(b, a)) && !(await isLinked(b, c)), {
    withinMs: 2000,
  });
  await waitUntilLinked(a, c);
  await eventually(
    'b reports the reason',
    async () => {
      const report = formatStatus(await b.status(), Date.now(), await b.getPeers());
      return report.includes('the key was permanently evicted');
    },
    { withinMs: 5000 },
  );
  const { invitation } = await c.invite();
  await expect(b.join(invitation)).rejects.toMatchObject(refused('evicted'));
  expect((await c.getPeers()).map(({ name }) => name)).toEqual(['a']);
});

test('a member that was offline for three years rejoins through peers that it has never seen', async () => {
  const threeYearsAgo = { clock: () => Date.now() - 3 * 365 * 86_400_000 };
  const [first, sleeper] = await Promise.all([
    peers.open('a', {}, threeYearsAgo),
    peers.open('old', {}, threeYearsAgo),
  ]);
  const { invitation } = await first.invite();
  await sleeper.join(invitation);
  await waitUntilLinked(first, sleeper);
  await Promise.all([first.close(), sleeper.close()]);
  const a = await peers.open('a');
  const b = await peers.openInvited('b', a);
  await a.close();
  const c = await peers.openInvited('c', b);
  await b.close();
  await c.set('news', 1);
  const old = await peers.open('old', { peers: [c.url] });
  await eventually('the peer has the new write', () => old.get('news'));
  expect((await old.status()).certificateExpiresAt).toBeGreaterThan(Date.now());
});

test('a member that lost its store rejoins with its keys', async () => {
  const a = await peers.open('a');
  await a.set('city', 'Lyon');
  const original = await peers.openInvited('b', a);
  await original.close();
  const home = join(peers.folder, 'b');
  for (const file of readdirSync(home)) {
    if (file !== 'keys') rmSync(join(home, file), { recursive: true });
  }
  const b = await peers.open('b');
  await eventually('the peer has recovered its data', () => b.get('city'));
});

test('peers whose fingerprints are in the config are trusted, even at an https address', async () => {
  const made = await Promise.all([peers.open('a'), peers.open('b')]);
  const trust = await Promise.all(made.map(getFingerprint));
  await Promise.all(made.map((peer) => peer.close()));
  const a = await peers.open('a', { security: { trustedPeers: trust } });
  const b = await peers.open('b', {
    security: { trustedPeers: trust },
    peers: [a.url.replace('http', 'https')],
  });
  await waitUntilLinked(a, b);
});

test("a peer on an application's plain HTTP server can invite other peers", async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  // eslint-disable-next-line no-restricted-properties -- opening on a server is the subject
  const a = await Peer.open({
    cluster: TEST_CLUSTER,
    server,
    security: { mode: 'required' },
    dataDir: join(peers.folder, 'a'),
    log: { level: 'silent' },
  });
  try {
    const b = await peers.openInvited('b', a);
    expect(await b.getPeers()).toMatchObject([{ fingerprint: await getFingerprint(a) }]);
  } finally {
    await a.close();
    server.close();
  }
});

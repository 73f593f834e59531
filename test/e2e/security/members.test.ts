import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { Peer } from '../../../src/index.js';
import { SecurePeers, isLinked, linked } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { formatStatus } from '../../../cli/commands/status.js';

let peers: SecurePeers;
beforeEach(() => void (peers = new SecurePeers()));
afterEach(() => peers.close());

const fingerprintOf = async (peer: Peer): Promise<string> => (await peer.status()).fingerprint ?? '';
const refused = (why: string): Record<string, unknown> => ({ details: { refused: why } });

test('who is invited by one member meets all, with nothing but a host in the configs', async () => {
  const config = { host: '0.0.0.0', security: {} };
  const a = await peers.open('a', config);
  await a.set('Ville', 'Lyon');
  const b = await peers.invited('b', a, config);
  const c = await peers.open('c', config);
  expect(await c.join((await a.invite()).invitation)).toMatchObject({
    cluster: 'rumeur',
    members: ['a', 'b'],
  });
  await linked(a, b, c);
  expect(await c.get('Ville')).toBe('Lyon');
  expect((await c.getPeers()).map(({ fingerprint }) => fingerprint).sort()).toEqual(
    (await Promise.all([a, b].map(fingerprintOf))).sort(),
  );
  expect(Object.keys((await c.status()).buckets)).toEqual(['default']);
  await expect(c.get('k', { bucket: 'rumeur-trust' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
  const keys = join(peers.folder, 'c', 'keys');
  expect(readdirSync(keys).map((file) => statSync(join(keys, file)).mode & 0o77)).toEqual([0, 0, 0, 0]);
});

test('an invitation is good once, for its time, at who has made it; a mistake does not spend it', async () => {
  let lead = 0;
  const a = await peers.open('a', {}, { clock: () => Date.now() + lead });
  const [b, c] = await Promise.all([peers.open('b'), peers.open('c')]);
  const { invitation } = await a.invite();
  await expect(b.join(invitation.slice(0, -9))).rejects.toThrow('is cut: 59 of the 68');
  await expect(b.join(invitation.replace(`:${a.port}`, `:${c.port}`))).rejects.toMatchObject(
    refused('impostor'),
  );
  lead = 120_000;
  await expect(b.join(invitation)).rejects.toMatchObject({ code: 'CLOCK_DRIFT' });
  lead = 0;
  const both = await Promise.allSettled([b, c].map((peer) => peer.join(invitation.replace('#', '#\n'))));
  expect(both.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: refused('used') }]);
  const brief = await a.invite({ ttlMs: 20_000 });
  lead = 21_000;
  await expect(c.join(brief.invitation)).rejects.toMatchObject(refused('expired'));
});

test.each(['a', 'b'])(
  'no join is done, however often it is tried, until %s has it on its disk',
  async (name) => {
    const [a, b] = await Promise.all([peers.open('a'), peers.open('b')]);
    await eventually('its first record is saved', () => peers.read({ name }, 'register'));
    const file = join(peers.folder, name, 'keys', 'register.ndjson');
    rmSync(file);
    mkdirSync(file);
    const { invitation } = await a.invite();
    await expect(b.join(invitation)).rejects.toThrow('cannot join');
    await expect(b.join(invitation)).rejects.toThrow('cannot join');
    rmSync(file, { recursive: true });
    await b.join(invitation);
    expect(peers.read({ name }, 'register')).toContain(await fingerprintOf(name === 'a' ? b : a));
  },
);

test('an evicted key is cut everywhere and never comes back; whom it has invited stays', async () => {
  const a = await peers.open('a');
  const b = await peers.invited('b', a);
  const c = await peers.invited('c', b);
  await linked(a, b, c);
  await a.removePeer(await fingerprintOf(b), { evict: true });
  await eventually('b is cut', async () => !(await isLinked(b, a)) && !(await isLinked(b, c)), {
    withinMs: 2000,
  });
  await linked(a, c);
  await eventually(
    'b tells why',
    async () =>
      formatStatus(await b.status(), Date.now(), await b.getPeers()).includes('the key was evicted'),
    { withinMs: 5000 },
  );
  await expect(b.join((await c.invite()).invitation)).rejects.toMatchObject(refused('evicted'));
  expect((await c.getPeers()).map(({ name }) => name)).toEqual(['a']);
});

test('a member that was off for three years gets in, where it knows nobody any more', async () => {
  const then = { clock: () => Date.now() - 3 * 365 * 86_400_000 };
  const [first, sleeper] = await Promise.all([peers.open('a', {}, then), peers.open('old', {}, then)]);
  await sleeper.join((await first.invite()).invitation);
  await linked(first, sleeper);
  await Promise.all([first.close(), sleeper.close()]);
  const a = await peers.open('a');
  const b = await peers.invited('b', a);
  await a.close();
  const c = await peers.invited('c', b);
  await b.close();
  await c.set('news', 1);
  const old = await peers.open('old', { peers: [c.url] });
  await eventually('it has the news', () => old.get('news'));
  expect((await old.status()).certificateExpiresAt).toBeGreaterThan(Date.now());
});

test('a member that has lost its store finds its way back by its keys', async () => {
  const a = await peers.open('a');
  await a.set('Ville', 'Lyon');
  await (await peers.invited('b', a)).close();
  const home = join(peers.folder, 'b');
  for (const file of readdirSync(home)) if (file !== 'keys') rmSync(join(home, file), { recursive: true });
  const b = await peers.open('b');
  await eventually('it has all again', () => b.get('Ville'));
});

test('fingerprints in the configs admit, also at an address with https', async () => {
  const made = await Promise.all([peers.open('a'), peers.open('b')]);
  const trust = await Promise.all(made.map(fingerprintOf));
  await Promise.all(made.map((peer) => peer.close()));
  const a = await peers.open('a', { security: { trustedPeers: trust } });
  await linked(
    a,
    await peers.open('b', { security: { trustedPeers: trust }, peers: [a.url.replace('http', 'https')] }),
  );
});

test('a peer at the plain server of a program invites as any other', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const a = await Peer.open({
    server,
    security: { mode: 'required' },
    dataDir: join(peers.folder, 'a'),
    log: { level: 'silent' },
  });
  try {
    expect(await (await peers.invited('b', a)).getPeers()).toMatchObject([
      { fingerprint: await fingerprintOf(a) },
    ]);
  } finally {
    await a.close();
    server.close();
  }
});

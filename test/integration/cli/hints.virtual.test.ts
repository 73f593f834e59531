/** A new user meets these errors first. Each test does exactly what the hint says, and then repeats the call. */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import {
  type ConfigInput,
  type Database,
  openShared,
  type Peer,
  type RumeurError,
} from '../../../src/index.ts';
import { RateLimiter } from '../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { extract, readCommand } from './read-hint.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

describe('the config line in a hint', () => {
  const peers = new PeerFixture({ log: { level: 'fatal' } });
  afterEach(() => peers.close());
  const readSetting = (hint: string) =>
    JSON.parse(`{${extract(hint, /("buckets": .*? \} \})/)}}`) as Partial<ConfigInput>;
  const readBucket = (hint: string): string =>
    /(?:db\.bucket\(|bucket: )'(\w+)'/.exec(hint)?.[1] ?? 'default';
  const lock = (db: Database) => db.locks.request('job', () => 'done');

  type Call = (db: Database, bucket: string) => Promise<unknown>;
  const LEADER_WITHOUT_VOTERS = { buckets: { locks: { policy: 'leader' } } } as const;

  test.each<[string, Partial<ConfigInput>, Call]>([
    ['a lock', {}, lock],
    ['a lock in a leader bucket without voters', LEADER_WITHOUT_VOTERS, lock],
    [
      'a write to a leader bucket without voters',
      LEADER_WITHOUT_VOTERS,
      (db) => db.bucket('locks').set('a', 1),
    ],
    ['a counter', {}, (db, bucket) => db.bucket(bucket).incr('visits')],
    ['a set', {}, (db, bucket) => db.bucket(bucket).sadd('tags', 'news')],
    ['an unknown bucket', {}, (db) => db.bucket('users').set('ada', 1)],
    [
      'a rate limit',
      {},
      (db, bucket) => new RateLimiter(db.bucket(bucket), { limit: 1, windowMs: 1000 }).consume('ada'),
    ],
  ])('makes %s work on one host', async (_name, config, call) => {
    const before = await peers.open('app', config);
    const { hint = '' } = (await call(before, 'default').catch((error: unknown) => error)) as RumeurError;
    await before.close();
    const after = await peers.open('app', readSetting(hint));
    await expect(call(after, readBucket(hint))).resolves.toBeDefined();
  });

  test('makes a lock work under openShared', async () => {
    const config = { port: 0, dataDir: peers.folder, log: { level: 'fatal' } } as const;
    const before = await openShared({ ...config, ...LEADER_WITHOUT_VOTERS });
    const { hint = '' } = (await lock(before).catch((error: unknown) => error)) as RumeurError;
    await before.close();
    const after = await openShared({ ...config, ...readSetting(hint) });
    expect(await lock(after).finally(() => after.close())).toBe('done');
  });

  test.each([
    [2, 1],
    [4, 3],
  ])('makes a lock work on %d hosts, of which %d vote', async (hosts, voters) => {
    const ports = await findFreePorts(hosts);
    const startAll = (config: Partial<ConfigInput>): Promise<Peer[]> =>
      Promise.all(ports.map((port) => peers.open(`host${port}`, { port, peers: ports, ...config })));
    const before = await startAll(LEADER_WITHOUT_VOTERS);
    const errors = await Promise.all(before.map((peer) => lock(peer).catch((error: unknown) => error)));
    await Promise.all(before.map((peer) => peer.close()));
    const setting = readSetting((errors[1] as RumeurError).hint ?? '');
    expect(setting).toMatchObject({ buckets: { locks: { voters } } });
    const after = await startAll(setting);
    expect(await Promise.all(after.map(lock))).toEqual(ports.map(() => 'done'));
  });
});

describe('the command in a hint', () => {
  let cluster: Cluster;
  let peer: TestPeer;
  beforeEach(async () => {
    cluster = new Cluster();
    const [port = 0] = await findFreePorts(1);
    peer = cluster.configure('one', { port });
  });
  afterEach(() => cluster.stop());

  test.each([
    ['a counter', ['incr', 'visits']],
    ['a set', ['sadd', 'tags', 'news']],
    ['an unknown bucket', ['set', 'ada', '1', '--bucket', 'users']],
  ])('makes %s work on one host', async (_name, args) => {
    await peer.start();
    const { stderr } = await cli([peer.config, ...args], { cwd: cluster.folder });
    expect(await peer.cli(...readCommand(peer, stderr))).toMatchObject({ code: 0 });
    const option = /--bucket \w+/.exec(stderr)?.[0].split(' ') ?? [];
    expect(await cli([peer.config, ...args, ...option], { cwd: cluster.folder })).toMatchObject({ code: 0 });
  });

  test('does not name this config if the command is meant for another peer', async () => {
    await peer.start();
    const [port = 0] = await findFreePorts(1);
    // The advertised port is closed, so the command cannot ask that peer itself.
    const other = cluster.configure('two', { port, peers: [peer.url], advertise: 'http://127.0.0.1:1' });
    await other.start();
    await peer.connected(1);
    const { stderr } = await peer.cli('decommission', 'two');
    expect(stderr).toContain('<its config> decommission`');
    expect(stderr).not.toContain(peer.config);
  });

  test('starts the peer that a command needs', async () => {
    const { stderr } = await peer.cli('get', 'a');
    const stop = new AbortController();
    const running = peer.abortableCli(stop.signal, ...readCommand(peer, stderr));
    try {
      await eventually('the write succeeds', async () => (await peer.cli('set', 'a', '1')).code === 0);
    } finally {
      stop.abort();
      await running;
    }
  });
});

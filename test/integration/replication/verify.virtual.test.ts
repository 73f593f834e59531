import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { WriterId } from '../../../src/model/base/ids.ts';
import type { BucketComparison } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { flipBit } from '../../tools/flip-bit.ts';
import { buildWrite, buildPush } from '../../tools/faulty-peer-fixture.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { longTest } from '../../tools/long.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

interface Verified {
  readonly equal: boolean;
  readonly comparisons: readonly BucketComparison[];
}

const runVerify = async (peer: TestPeer, ...args: string[]): Promise<Verified> => {
  const result = await peer.cli('verify', '--json', ...args);
  return JSON.parse(result.stdout) as Verified;
};

describe('verify between peers', () => {
  const gossip = { antiEntropyMs: [4000, 4000] } as const;

  async function startPair(config: object = {}): Promise<[TestPeer, TestPeer]> {
    const [first = 0, second = 0] = await findFreePorts(2);
    const a = await cluster.start('a', { port: first, gossip, ...config });
    const b = await cluster.start('b', { port: second, peers: [first], gossip, ...config });
    await b.connected(1);
    return [a, b];
  }

  test('exits with 0 for equal peers, and prints a table or JSON', async () => {
    const [a, b] = await startPair({ buckets: { tags: { policy: 'set' } } });
    await a.set('city', 'Lyon');
    await cluster.converged();
    expect((await b.cli('wait', '--synced')).code).toBe(0);
    const { code, stdout, stderr } = await b.cli('verify');
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout).toMatch(
      /^peer +bucket +result +missing here +missing there +differences +round trips +bytes\n/,
    );
    expect(stdout).toMatch(new RegExp(`^${a.url} +default +equal +0 +0 +0 +1 +\\d+$`, 'm'));
    expect(stdout).toMatch(/ tags +equal +0 /);
    expect(stdout).toMatch(/\n\nnothing differs\n$/);
    const { equal, comparisons } = await runVerify(a, b.id, '--bucket', 'tags');
    expect(equal).toBe(true);
    expect(comparisons).toMatchObject([
      { peer: b.id, url: b.url, name: 'b', bucket: 'tags', result: 'equal' },
    ]);
    expect(await a.value('verify', { peer: b.url, bucket: 'tags' })).toMatchObject([{ result: 'equal' }]);
    expect(await a.cli('verify', 'localhost:9')).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('(NOT_FOUND)'),
    });
  });

  longTest(
    'reports a key that has the same version but different contents on two peers, which then repair it',
    async () => {
      const [a, b] = await startPair();
      const raw = { a: await RawPeer.join(a.url), b: await RawPeer.join(b.url) };
      const writerId = nanoid<WriterId>();
      // Retry with a new key each time, because the peers may repair the difference before `verify` runs.
      let seq = 0;
      const report = await eventually('verify finds the difference', async () => {
        const key = `key ${++seq}`;
        raw.a.send(buildPush([buildWrite(writerId, seq, key, { json: '"one"' })]));
        raw.b.send(buildPush([buildWrite(writerId, seq, key, { json: '"another"' })]));
        await Promise.all([a, b].map((peer) => eventually('the write has arrived', () => peer.get(key))));
        const { code, stdout } = await a.cli('verify', b.url);
        const isReported = code === 4 && stdout.includes(key);
        return isReported ? stdout : undefined;
      });
      const version = `${writerId}.${seq}`;
      expect(report).toMatch(/ default +different +0 +0 +1 +/);
      expect(report).toContain(`  key ${seq}  present at both peers with different content (${version})\n`);
      expect(report).toMatch(/something differs\n$/);
      await cluster.converged();
      // Compare only with peer b, because the scripted peers would never respond.
      await eventually('nothing differs', async () => (await runVerify(a, b.id)).equal);
      for (const link of Object.values(raw)) link.destroy();
    },
  );

  test('reports when no peer is connected, and when a bucket has another policy', async () => {
    const [first = 0, second = 0] = await findFreePorts(2);
    const a = await cluster.start('a', { port: first, buckets: { notes: { policy: 'lww' } } });
    expect(await a.cli('verify')).toMatchObject({
      code: 3,
      stdout: '',
      stderr: expect.stringContaining('no other peer is connected'),
    });
    const b = await cluster.start('b', {
      port: second,
      peers: [first],
      buckets: { notes: { policy: 'fww' } },
    });
    await a.connected(1);
    await b.connected(1);
    const { code, stdout } = await a.cli('verify', '--bucket', 'notes');
    expect(code).toBe(4);
    expect(stdout).toMatch(/ notes +refused +- +- +- +0 +0$/m);
    expect(stdout).toContain(
      'bucket notes: only one of the two peers has this bucket, or its policy differs between them',
    );
    expect((await a.cli('verify', '--bucket', 'default')).code).toBe(0);
  });
});

test('Peer.verify compares with another peer, and validates its options', async () => {
  const own = { storage: 'memory' } as const;
  const a = await fixture.openWith({ ...own, name: 'a' });
  const b = await fixture.openWith({ ...own, name: 'b', peers: [a.url] });
  try {
    await b.set('city', 'Lyon');
    await eventually('the write has arrived', async () => (await a.get('city')) === 'Lyon');
    const [comparison, ...more] = await a.verify({ peer: b.id });
    expect(comparison).toMatchObject({
      peer: b.id,
      name: 'b',
      bucket: 'default',
      result: 'equal',
      examples: [],
    });
    expect(more).toEqual([]);
    await expect(a.verify({ bucket: 'nowhere' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
    await expect(a.verify({ peer: 'localhost:9' })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    // @ts-expect-error: no such option
    await expect(a.verify({ peers: [] })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  } finally {
    await Promise.all([a.close(), b.close()]);
  }
});

describe('verify --store', () => {
  test('reports where a store is corrupt, and the peer then recovers from its neighbour', async () => {
    const [first = 0, second = 0] = await findFreePorts(2);
    const a = await cluster.start('a', { port: first });
    const b = await cluster.start('b', { port: second, peers: [first] });
    await a.set('city', 'Lyon');
    await a.set('country', 'France');
    await cluster.converged();
    expect(await b.cli('verify', '--store')).toMatchObject({
      code: 4,
      stdout: '',
      stderr: expect.stringMatching(
        /\(IN_USE\); stop the peer first\. To compare the running peer with other peers instead, omit --store/,
      ),
    });
    expect(await b.kill('SIGTERM')).toBe(0);
    const sound = await b.cli('verify', '--store');
    expect(sound).toMatchObject({ code: 0, stdout: expect.stringMatching(/the store is intact\n$/) });
    const [file = ''] = flipBit(b.dataDir, 'Lyon');
    const damaged = await b.cli('verify', '--store');
    expect(damaged).toMatchObject({ code: 4, stderr: '' });
    expect(damaged.stdout).toMatch(new RegExp(`^${file}: corrupt at byte \\d+$`, 'm'));
    const { code, stdout } = await b.cli('verify', '--store', '--json', '--bucket', 'default');
    expect(code).toBe(4);
    expect(JSON.parse(stdout)).toMatchObject({ sound: false, problems: [{ file, at: expect.any(Number) }] });
    await b.start();
    await eventually('the write is back', async () => (await b.cli('get', 'city')).stdout === 'Lyon\n');
    await cluster.converged();
    await b.kill('SIGTERM');
    expect((await b.cli('verify', '--store')).code).toBe(0);
  });

  test('is rejected when there is no store to check', async () => {
    const memory = cluster.configure('memory', { port: 1, storage: 'memory' });
    const nothing = cluster.configure('nothing', { port: 1 });
    expect(await memory.cli('verify', '--store')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('in memory'),
    });
    expect(await nothing.cli('verify', '--store')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('there is no store'),
    });
    expect(await nothing.cli('verify', 'localhost:1', '--store')).toMatchObject({ code: 2 });
    expect(await nothing.cli('verify', '--store', '--bucket', 'x')).toMatchObject({ code: 2 });
    expect(await cli(['--url', 'localhost:1', 'verify', '--store'])).toMatchObject({ code: 2 });
  });
});

import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { extractRecords } from '../../tools/export-file.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { MANY_MEMBERS, MEMBERS_OF_EACH_BLOCK } from '../../tools/removed-members.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

// Some tests start several processes in turn, and each start takes seconds on a busy machine.
jest.setTimeout(60_000);

describe('commands in buckets of each policy', () => {
  let cluster: Cluster;
  let peer: TestPeer;
  const ok = { code: 0, stdout: 'OK\n', stderr: '' };
  const prints = (stdout: string) => ({ code: 0, stdout, stderr: '' });
  const refused = (code: string) => ({
    code: 4,
    stdout: '',
    // One line, with a message, the code and a hint.
    stderr: expect.stringMatching(new RegExp(`^rumeur: [^\n]*\\(${code}\\); [^\n]+\n$`)),
  });
  const run = (...args: string[]) => peer.cli(...args);
  const runJson = (...args: string[]) => peer.cliJson(...args);

  beforeAll(async () => {
    cluster = new Cluster();
    const [port = 0] = await findFreePorts(1);
    peer = await cluster.start('one', {
      port,
      buckets: {
        orders: { policy: 'fww' },
        carts: { policy: 'siblings' },
        visits: { policy: 'counter' },
        tags: { policy: 'set' },
      },
      limits: { siblings: 2 },
      // A long interval prevents tombstones from being garbage-collected while the tests run.
      gossip: { durableWatermarkIntervalMs: 60_000 },
    });
  });
  afterAll(() => cluster.stop());

  test('buckets lists each bucket with its policy', async () => {
    const { stdout } = await run('buckets');
    expect(stdout).toMatch(/^bucket +policy +keys\ndefault +lww +0\n/);
    expect(stdout).toMatch(/^tags +set +0 members$/m);
    expect(await runJson('buckets')).toMatchObject({
      default: { policy: 'lww', keys: 0 },
      visits: { policy: 'counter', keys: 0 },
    });
  });

  test('the first write wins in an fww bucket', async () => {
    const orders = ['--bucket', 'orders'];
    expect(await run('set', 'n', '1', ...orders)).toEqual(ok);
    expect(await run('set', 'n', '2', ...orders)).toMatchObject(refused('EXISTS'));
    expect(await run('delete', 'n', ...orders)).toMatchObject(refused('UNSUPPORTED_BY_POLICY'));
    expect(await run('get', 'n', ...orders)).toEqual(prints('1\n'));
  });

  test('get --siblings lists siblings, and --context replaces them', async () => {
    const carts = ['--bucket', 'carts'];
    const siblings = () =>
      runJson('get', 'c', '--siblings', ...carts) as Promise<{ values: unknown[]; context: string }>;
    expect(await run('get', 'c', '--siblings', ...carts)).toMatchObject({ code: 1, stdout: '' });
    await run('set', 'c', 'milk', ...carts);
    const { context } = await siblings();
    expect(await run('set', 'c', '1.10', '--json-value', '--context', context, ...carts)).toEqual(ok);
    expect(await run('set', 'c', 'eggs', '--context', context, ...carts)).toEqual(ok);
    expect(await run('set', 'c', 'ham', '--context', context, ...carts)).toMatchObject(
      refused('LIMIT_REACHED'),
    );
    const shown = await run('get', 'c', '--siblings', ...carts);
    expect(shown.stdout).toMatch(/^1\.10\n"eggs"\ncontext [\w-]+\n$/);
    const both = await siblings();
    expect(both.values).toEqual([1.1, 'eggs']);
    expect(await run('delete', 'c', '--context', both.context, ...carts)).toEqual(ok);
    expect((await run('get', 'c', ...carts)).code).toBe(1);
    expect(await run('set', 'c', '1', '--context', 'nonsense', ...carts)).toMatchObject({ code: 2 });
    expect(await run('set', 'c', '1', '--context', both.context)).toMatchObject(
      refused('UNSUPPORTED_BY_POLICY'),
    );
    expect(await run('get', 'c', '--siblings')).toMatchObject(refused('UNSUPPORTED_BY_POLICY'));
  });

  test('incr and decr change a counter', async () => {
    const visits = ['--bucket', 'visits'];
    expect(await run('incr', 'page', ...visits)).toEqual(prints('1\n'));
    expect(await run('incr', 'page', '41', ...visits)).toEqual(prints('42\n'));
    expect(await run('decr', 'page', '50', ...visits)).toEqual(prints('-8\n'));
    expect(await run('incr', 'page', '-2', ...visits)).toEqual(prints('-10\n'));
    expect(await runJson('decr', 'page', ...visits)).toEqual({
      value: -11,
      version: expect.any(String),
      timestamp: expect.any(String),
    });
    expect(await run('get', 'page', ...visits)).toEqual(prints('-11\n'));
    for (const by of ['1.5', 'x', '9007199254740992']) {
      expect(await run('incr', 'page', by, ...visits)).toMatchObject({ code: 2, stdout: '' });
    }
    expect(await run('incr', 'page')).toMatchObject(refused('UNSUPPORTED_BY_POLICY'));
    expect((await run('incr', 'page')).stderr).toContain('a bucket with the policy "counter" (visits)');
    expect(await run('set', 'page', '1', ...visits)).toMatchObject(refused('UNSUPPORTED_BY_POLICY'));
    // So no hint may suggest a `set` there.
    const { stderr } = await run('sadd', 'page', 'a', ...visits);
    expect(stderr).toContain('a bucket with the policy "set"');
    expect(stderr).not.toContain('Alternatively');
  });

  test('a write that is repeated with the same --idempotency-key is applied once', async () => {
    for (const command of ['set retried 1', 'delete retried', 'incr retried --bucket visits']) {
      const args = [...command.split(' '), '--idempotency-key', command, '--json'];
      const first = await run(...args);
      expect(first.code).toBe(0);
      expect(await run(...args)).toEqual(first);
    }
  });

  test('sadd, srem and smembers manage a set', async () => {
    const tags = ['--bucket', 'tags'];
    expect(await run('smembers', 'a', ...tags)).toEqual(prints(''));
    expect(await run('smembers', 'a', '--json', ...tags)).toEqual(prints('[]\n'));
    expect(await run('sadd', 'a', 'y', 'x', 'line\nbreak', 'y', ...tags)).toEqual(prints('3\n'));
    expect(await run('smembers', 'a', ...tags)).toEqual(prints('"line\\nbreak"\nx\ny\n'));
    expect(await runJson('smembers', 'a', ...tags)).toEqual(['line\nbreak', 'x', 'y']);
    expect(await run('srem', 'a', 'x', 'none', '--json', ...tags)).toEqual(prints('{"removed":1}\n'));
    expect(await run('get', 'a', ...tags)).toEqual(prints('["line\\nbreak","y"]\n'));
    expect(await run('keys', ...tags)).toEqual(prints('a\n'));
    expect(await run('delete', 'a', ...tags)).toEqual(ok);
    expect(await run('keys', ...tags)).toEqual(prints(''));
    expect(await run('sadd', 'a', 'x')).toMatchObject(refused('UNSUPPORTED_BY_POLICY'));
    expect(await run('smembers', 'a')).toMatchObject(refused('UNSUPPORTED_BY_POLICY'));
    expect(await run('sadd', 'a', ...tags)).toMatchObject({ code: 2 });
  });

  test('export includes the values of counters and sets', async () => {
    await run('incr', 'n', '7', '--bucket', 'visits');
    await run('sadd', 's', 'x', '--bucket', 'tags');
    const counters = await run('export', '-', '--bucket', 'visits');
    expect(counters.stdout).toContain('{"bucket":"visits","key":"n","value":7}\n');
    const sets = await run('export', '-', '--bucket', 'tags');
    expect(extractRecords(sets.stdout)).toBe('{"bucket":"tags","key":"s","value":["x"]}\n');
  });

  test('listings continue past a page that contains only removed members', async () => {
    const tags = ['--bucket', 'tags'];
    await peer.value('sadd', 'many', MANY_MEMBERS, { bucket: 'tags' });
    await peer.value('delete', 'many', { bucket: 'tags' });
    await run('sadd', 'many', 'z', ...tags);
    expect(await peer.value('smembers', 'many', { bucket: 'tags' })).toEqual([]);
    const runFirstScan = async (...args: string[]) => {
      await peer.value('sadd', 'many', MEMBERS_OF_EACH_BLOCK, { bucket: 'tags' });
      await peer.value('srem', 'many', MEMBERS_OF_EACH_BLOCK, { bucket: 'tags' });
      return run(...args, ...tags);
    };
    expect(await runFirstScan('smembers', 'many')).toEqual(prints('z\n'));
    expect(await runFirstScan('keys', 'many', '--json')).toEqual(prints('["many"]\n'));
    expect((await runFirstScan('export', '-')).stdout).toContain(
      '{"bucket":"tags","key":"many","value":["z"]}\n',
    );
  });

  test('explain shows the current and the replaced writes', async () => {
    await run('set', 'city', 'Lyon');
    await run('set', 'city', 'Paris');
    const { stdout } = await run('explain', 'city');
    expect(stdout).toMatch(/^city {2}\(bucket default, policy lww\)\n\n"Paris"\n {2}written .* by one \(/);
    expect(stdout).toMatch(/replaced since this peer started:\n\n"Lyon"\n/);
    expect(await runJson('explain', 'city')).toMatchObject({
      writes: [{ value: 'Paris', peer: { id: peer.id, name: 'one' } }],
      replaced: [{ preview: '"Lyon"' }],
    });
    expect(await run('explain', 'never')).toMatchObject({ code: 1, stdout: '' });
  });

  test('patch sets and removes fields', async () => {
    await run('set', 'product', '{"id":9007199254740993,"a":1,"b":1}');
    expect(
      await run('patch', 'product', '{"price":1.10,"c":null}', '--remove', 'a', '--remove', 'b'),
    ).toMatchObject(ok);
    expect(await run('get', 'product')).toMatchObject(
      prints('{"id":9007199254740993,"price":1.10,"c":null}\n'),
    );
    expect(await run('patch', 'no product', '{}')).toMatchObject({ code: 1 });
    expect(await run('patch', 'product', '{price:1}')).toMatchObject({ code: 2 });
  });

  test('decr refuses to cross --min, unless it may clamp', async () => {
    const decrement = ['decr', 'bounded', '5', '--min', '-2', '--bucket', 'visits'];
    expect(await run(...decrement)).toMatchObject(refused('OUT_OF_BOUNDS'));
    expect(await run(...decrement, '--clamp')).toMatchObject(prints('-2\n'));
  });
});

describe('wait --synced', () => {
  let cluster: Cluster;
  beforeAll(() => {
    cluster = new Cluster();
  });
  afterAll(() => cluster.stop());

  test('waits until the peers are in sync, and fails on timeout', async () => {
    const [port = 0] = await findFreePorts(1);
    const one = await cluster.start('one', { port });
    expect(await one.cli('wait', '--synced')).toEqual({ code: 0, stdout: 'in sync\n', stderr: '' });
    for (let i = 0; i < 3; i++) {
      await one.value(
        'setMany',
        Array.from({ length: 1000 }, (_, k) => [`k${i}/${k}`, i]),
      );
    }
    const two = await cluster.start('two', { port: 0, peers: [port] });
    expect(await cli(['--url', two.url, 'wait', '--synced', '--json'])).toMatchObject({
      code: 0,
      stdout: '{"inSync":true}\n',
    });
    await two.connected(1);
    expect((await cli(['--url', two.url, 'wait', '--synced'])).code).toBe(0);
    expect(await two.value('keys', { prefix: 'k2/', limit: 10_000 })).toHaveLength(1000);
    // Freeze peer two. Its link stays open, but it cannot confirm that it has processed the next write.
    process.kill(two.pid ?? 0, 'SIGSTOP');
    await one.set('k', 1);
    expect(await one.cli('wait', '--synced', '--timeout', '1000')).toMatchObject({
      code: 5,
      stdout: '',
      stderr: expect.stringContaining('not in sync within 1000 ms: a connected peer is not responding'),
    });
    process.kill(two.pid ?? 0, 'SIGCONT');
    expect((await one.cli('wait', '--synced')).code).toBe(0);
    expect(await two.get('k')).toBe(1);
    await two.kill('SIGKILL');
    // Peer one has now lost its only link, so it cannot confirm that it is in sync.
    expect(await one.cli('wait', '--synced', '--timeout', '1500')).toMatchObject({
      code: 5,
      stdout: '',
      stderr: expect.stringMatching(/^rumeur: not in sync within 1500 ms: [^\n]*\(TIMEOUT\); [^\n]*\n$/),
    });
  });

  test('removePeer --evict evicts a member', async () => {
    const [port = 0] = await findFreePorts(1);
    const one = await cluster.start('three', {
      port,
      cluster: 'evict',
      gossip: { durableWatermarkIntervalMs: 50 },
    });
    const two = await cluster.start('four', { port: 0, peers: [port], cluster: 'evict' });
    // The second ack requires the member record of peer two.
    await one.value('set', 'ready', true, { acks: 2 });
    expect(await one.cli('removePeer', two.id, '--evict', '--json')).toMatchObject({
      code: 0,
      stdout: `${JSON.stringify({ removed: two.id, evicted: true })}\n`,
    });
    expect(await one.cli('removePeer', 'no-such-peer-00000000', '--evict')).toMatchObject({ code: 1 });
  });
});

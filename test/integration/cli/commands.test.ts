import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { sampleRows } from '../../tools/long.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';

describe('commands on a running peer', () => {
  let cluster: Cluster;
  let peer: TestPeer;
  const ok = { code: 0, stdout: 'OK\n', stderr: '' };
  const run = (...args: string[]) => peer.cli(...args);
  const runJson = (...args: string[]) => peer.cliJson(...args);

  beforeAll(async () => {
    cluster = new Cluster();
    const [port = 0] = await findFreePorts(1);
    peer = await cluster.start('one', { port, storage: 'memory', buckets: { other: {} } });
  });
  afterAll(() => cluster.stop());

  /** Each row has the argument of `set`, the output of `get`, and the output of `get --json`. */
  const VALUES = [
    ['42', '42', '42'],
    ['-5', '-5', '-5'],
    ['-1.5', '-1.5', '-1.5'],
    ['Lyon', 'Lyon', '"Lyon"'],
    ['', '', '""'],
    ['1.10', '1.10', '"1.10"'],
    ['123456789012345678901', '123456789012345678901', '"123456789012345678901"'],
    ['{"a": [1, null]}', '{"a":[1,null]}', '{"a":[1,null]}'],
    ['{"__proto__":1}', '{"__proto__":1}', '{"__proto__":1}'],
    ['{"a":1,"a":1}', '{"a":1,"a":1}', '"{\\"a\\":1,\\"a\\":1}"'],
    ['NaN', 'NaN', '"NaN"'],
    ['élève 🎓', 'élève 🎓', '"élève 🎓"'],
  ] as const;

  test.each(sampleRows(VALUES, 4))('set %j, get %j', async (written, shown, json) => {
    // Ignore stderr, where the CLI prints a note if a value looks like JSON but is stored as a string.
    expect(await run('set', 'v', written)).toMatchObject({ code: 0, stdout: 'OK\n' });
    const [bare, asJson] = await Promise.all([run('get', 'v'), run('get', 'v', '--json')]);
    expect(bare).toEqual({ code: 0, stdout: `${shown}\n`, stderr: '' });
    expect(asJson.stdout).toBe(`${json}\n`);
  });

  test('set supports --string, --json-value, --file and stdin', async () => {
    const file = join(cluster.folder, 'value');
    await writeFile(file, '{"a": 1}\n');
    expect(await run('set', 'v', '42', '--string')).toEqual(ok);
    expect((await run('get', 'v', '--json')).stdout).toBe('"42"\n');
    expect(await run('set', 'v', '[1.10, 123456789012345678901]', '--json-value')).toEqual(ok);
    expect((await run('get', 'v')).stdout).toBe('[1.10,123456789012345678901]\n');
    expect(await run('set', 'v', '--file', file)).toEqual(ok);
    expect((await run('get', 'v')).stdout).toBe('{"a":1}\n');
    expect(await cli([peer.config, 'set', 'v', '-'], { input: 'two\nlines\n' })).toEqual(ok);
    expect((await run('get', 'v')).stdout).toBe('two\nlines\n');
    expect(await run('set', 'v', 'Lyon', '--json-value')).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining('VALUE_INVALID'),
    });
    expect(await run('set', 'v', '--file', join(cluster.folder, 'none'))).toMatchObject({
      code: 2,
      stdout: '',
    });
  });

  test('accepts unusual keys', async () => {
    for (const key of sampleRows(['__proto__', '-5', 'constructor', 'a b', '🎓'], 2)) {
      expect(await run('set', key, key)).toEqual(ok);
      expect((await run('get', key)).stdout).toBe(`${key}\n`);
      expect(await run('rm', key)).toEqual(ok);
    }
    expect(await run('set', '--', '-x', '--json')).toEqual(ok);
    expect((await run('get', '--', '-x')).stdout).toBe('--json\n');
    expect(await run('del', '--', '-x')).toEqual(ok);
  });

  test('accepts a value at the size limit and rejects a larger one', async () => {
    const limit = 8_388_608;
    // In JSON, each quote takes two bytes, and two more quotes enclose the string.
    const atLimit = '"'.repeat(limit / 2 - 1);
    expect(await cli([peer.config, 'set', 'large', '-'], { input: atLimit })).toEqual(ok);
    expect((await run('get', 'large')).stdout).toHaveLength(`${atLimit}\n`.length);
    const tooLarge = { code: 4, stdout: '', stderr: expect.stringContaining('TOO_LARGE') };
    const withConfig = await cli([peer.config, 'set', 'large', '-'], { input: 'x'.repeat(limit) });
    expect(withConfig).toMatchObject(tooLarge);
    const withUrl = await cli(['--url', peer.url, 'set', 'large', '-'], { input: 'x'.repeat(limit) });
    expect(withUrl).toMatchObject(tooLarge);
    expect(await run('delete', 'large')).toEqual(ok);
  });

  test('a missing key exits with 1 and prints the error on stderr', async () => {
    for (const command of ['get', 'delete']) {
      expect(await run(command, 'none')).toEqual({
        code: 1,
        stdout: '',
        stderr: 'rumeur: no such key: "none" (NOT_FOUND)\n',
      });
    }
    expect(await run('delete', 'none', '--json')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^\{"found":false,"version":/),
    });
  });

  test('keys lists all keys in byte order, across pages', async () => {
    const keys = Array.from({ length: 2500 }, (_, i) => `p/${String(i).padStart(5, '0')}`);
    for (const from of [0, 1000, 2000]) {
      await peer.value(
        'setMany',
        keys.slice(from, from + 1000).map((key) => [key, 1]),
      );
    }
    await peer.set('p/\u{1f393}', 1);
    await peer.set('p/\uff5e', 1);
    await peer.set('p/line\nbreak', 1);
    const expected = [...keys, 'p/line\nbreak', 'p/\uff5e', 'p/\u{1f393}'];
    const shown = expected.map((key) => (key.includes('\n') ? JSON.stringify(key) : key));
    expect((await run('keys', 'p/')).stdout).toBe(`${shown.join('\n')}\n`);
    expect(await runJson('ls', 'p/')).toEqual(expected);
    expect(await runJson('keys', 'p/', '--limit', '1001')).toEqual(keys.slice(0, 1001));
    expect((await run('keys', 'nothing/')).stdout).toBe('');
    expect((await run('keys', 'nothing/', '--json')).stdout).toBe('[]\n');
  });

  test('supports --ttl, touch, and clear with a prefix', async () => {
    expect(await run('set', 'c/1', 'x', '--ttl', '10m')).toEqual(ok);
    expect(await run('set', 'c/2', 'x')).toEqual(ok);
    expect((await peer.value('entry', 'c/1')) as object).toHaveProperty('expiresAt');
    expect(await run('set', 'c/1', 'x', '--ttl', 'soon')).toMatchObject({ code: 2 });
    expect(await run('touch', 'c/2', '--ttl', '10m')).toEqual(ok);
    expect((await peer.value('entry', 'c/2')) as object).toHaveProperty('expiresAt');
    expect(await run('touch', 'c/3', '--ttl', '10m')).toMatchObject({ code: 1 });
    expect(await run('clear', 'c/')).toEqual({ code: 0, stdout: '2\n', stderr: '' });
    expect((await run('clear', 'c/', '--json')).stdout).toBe('{"count":0}\n');
    expect((await run('clear')).code).toBe(2);
  });

  test('--bucket selects the bucket', async () => {
    expect(await run('set', 'k', '1', '--bucket', 'other')).toEqual(ok);
    expect((await run('get', 'k', '--bucket', 'other')).stdout).toBe('1\n');
    expect((await run('get', 'k')).code).toBe(1);
    expect((await run('keys', '--bucket', 'other')).stdout).toBe('k\n');
    const unknown = { code: 2, stdout: '', stderr: expect.stringContaining('BUCKET_UNKNOWN') };
    expect(await run('get', 'k', '--bucket', 'none')).toMatchObject(unknown);
    expect(await run('export', '-', '--bucket', 'none')).toMatchObject(unknown);
  });

  test('getPeers and status print text or JSON', async () => {
    const [closedPort = 0] = await findFreePorts(1);
    const address = `127.0.0.1:${closedPort}`;
    expect(await run('addPeer', address)).toEqual({
      code: 0,
      stdout: '',
      stderr: expect.stringContaining('is not connected yet'),
    });
    expect((await run('getPeers')).stdout).toMatch(
      new RegExp(`^url +id +name +state +round trip\nhttp://${address} +- `),
    );
    expect(await runJson('members')).toMatchObject([{ url: `http://${address}`, id: null }]);
    expect(await run('removePeer', address)).toEqual(ok);
    expect(await run('removePeer', address)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('NOT_FOUND'),
    });
    expect((await run('status')).stdout).toContain(`one  ${peer.url}  ${peer.id}`);
    expect(await runJson('status')).toMatchObject({
      id: peer.id,
      name: 'one',
      cluster: TEST_CLUSTER,
    });
  });

  test('write commands print their result with --json', async () => {
    expect(await runJson('set', 'j', '1')).toEqual({
      version: expect.stringMatching(/^.+\.\d+$/),
      timestamp: expect.stringMatching(/^[0-9a-f]{16}$/),
    });
    expect(await runJson('delete', 'j')).toMatchObject({ found: true });
    expect(await runJson('addPeer', '127.0.0.1:1')).toEqual({
      url: 'http://127.0.0.1:1',
      connected: false,
      failure: expect.objectContaining({ cause: 'PEER_UNREACHABLE' }),
    });
    expect((await run('removePeer', '127.0.0.1:1', '--json')).code).toBe(0);
  });

  test('finds the peer by URL, host:port or port, from --url or RUMEUR_URL', async () => {
    await peer.set('where', 'here');
    const { port } = new URL(peer.url);
    for (const url of [peer.url, `localhost:${port}`, port]) {
      const withOption = await cli(['--url', url, 'get', 'where']);
      expect(withOption.stdout).toBe('here\n');
      const withVariable = await cli(['get', 'where'], { env: { RUMEUR_URL: url } });
      expect(withVariable.stdout).toBe('here\n');
    }
  });

  test('rejects empty and oversized keys', async () => {
    const empty = { code: 2, stderr: expect.stringContaining('must not be empty (KEY_INVALID)') };
    expect(await run('set', '', 'x')).toMatchObject(empty);
    expect(await run('get', '')).toMatchObject(empty);
    const long = 'é'.repeat(4097);
    const oversized = { code: 2, stderr: expect.stringMatching(/8194 bytes.*KEY_INVALID/) };
    expect(await run('set', long, 'x')).toMatchObject(oversized);
    expect(await run('get', long)).toMatchObject(oversized);
  });
});

describe('without a peer', () => {
  let cluster: Cluster;
  beforeAll(() => {
    cluster = new Cluster();
  });
  afterAll(() => cluster.stop());

  /** Matches an error of one line that has the code in parentheses, and then the parts in order. */
  function oneLine(code: string, ...parts: string[]) {
    const anyText = '[^\\n]*';
    const pattern = ['^rumeur: ', `\\(${code}\\)`, ...parts, '\\n$'].join(anyText);
    return expect.stringMatching(new RegExp(pattern));
  }

  test('an unreachable peer exits with 3 and prints a hint', async () => {
    const [port = 0] = await findFreePorts(1);
    const peer = cluster.configure('down', { port });
    expect(await peer.cli('get', 'k')).toEqual({
      code: 3,
      stdout: '',
      stderr: oneLine('PEER_UNREACHABLE', 'start it with', 'start'),
    });
    expect(await cli(['--url', String(port), 'get', 'k'])).toEqual({
      code: 3,
      stdout: '',
      stderr: oneLine('PEER_UNREACHABLE', 'is the peer running'),
    });
  });

  test('reports a config error first when the config is invalid and the peer is unreachable', async () => {
    const [port = 0] = await findFreePorts(1);
    const path = join(cluster.folder, 'wrong.json');
    await writeFile(path, JSON.stringify({ port, gosip: {} }));
    expect(await cli([path, 'get', 'k'])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('did you mean gossip?'),
    });
  });

  test('gives up on an unresponsive server after --timeout', async () => {
    // A socket that nothing reads never sees the end of its input, and would keep the process alive.
    const mute = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
    await new Promise((resolve) => mute.once('listening', resolve));
    const { port } = mute.address() as AddressInfo;
    const result = await cli(['--url', String(port), '--timeout', '300', 'get', 'k']);
    mute.close();
    expect(result).toMatchObject({ code: 3, stdout: '', stderr: oneLine('PEER_UNREACHABLE') });
  });

  test.each([
    [[], 2, /^Usage: node cli\.js/],
    [['strat'], 2, /unknown command "strat".*did you mean start\?/],
    [['config1', 'strat'], 2, /did you mean start\?/],
    [['config1'], 2, /missing command after the config/],
    [['get', 'k'], 2, /missing config before the command "get".*node cli\.js config1 get/],
    [['nowhere', 'get', 'k'], 2, /no config "nowhere"; looked for .*configs[/\\]nowhere\.json/],
    [['config1', 'get'], 2, /missing required argument 'key'/],
    [['config1', 'get', 'a', 'b'], 2, /too many arguments/],
    [['config1', 'set', 'phrase', 'hello', 'big', 'world'], 2, /quote a key or value/],
    [['config1', 'get', 'k', '--what'], 2, /unknown option '--what'/],
    [['config1', 'set', 'k'], 2, /missing value/],
    [
      ['config1', 'set', 'k', 'v', '--string', '--json-value'],
      2,
      /cannot use both --string and --json-value/,
    ],
    [['config1', 'addPeer', 'nohost'], 2, /no port/],
    [['config1', 'import', 'data.xlsx'], 2, /cannot detect the format/],
    [['config1', 'import', 'missing.ndjson'], 2, /no such file/],
    [['config1', 'get', 'k', '--timeout', 'soon'], 2, /--timeout must be .* "soon"/],
    [['--url', 'ftp://x', 'get', 'k'], 2, /ftp/],
  ])('%j: exit %i', async (args, code, message) => {
    const result = await cli(args, { env: { RUMEUR_URL: '' } });
    expect(result).toMatchObject({ code, stdout: '', stderr: expect.stringMatching(message) });
  });

  test('help and version go to stdout', async () => {
    for (const args of [['--help'], ['help'], ['help', 'put'], ['set', '--help'], ['config1', 'set', '-h']]) {
      expect(await cli(args)).toMatchObject({
        code: 0,
        stderr: '',
        stdout: expect.stringMatching(/^(Examples|Basics):$/m),
      });
    }
    expect(await cli(['--version'])).toMatchObject({
      code: 0,
      stderr: '',
      stdout: expect.stringMatching(/^\d+\.\d+\.\d+\n$/),
    });
  });
});

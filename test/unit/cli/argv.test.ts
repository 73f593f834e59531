import { describe, expect, test } from '@jest/globals';
import { parseArgv } from '../../../cli/argv.ts';
import { suggestCommand } from '../../../cli/suggest-command.ts';

const parse = (line: string, url?: string) => parseArgv(line === '' ? [] : line.split(' '), url);
const run = (config: string | undefined, command: string, ...rest: string[]) => ({
  kind: 'run',
  config,
  command,
  rest,
});

describe('config and command', () => {
  test('takes the first word as the config', async () => {
    expect(await parse('config1 get k')).toEqual(run('config1', 'get', 'k'));
    expect(await parse('config1 set k -5')).toEqual(run('config1', 'set', 'k', '-5'));
  });

  test('accepts options anywhere and passes them to the command', async () => {
    expect(await parse('--json config1 --bucket b get k --timeout 5')).toEqual(
      run('config1', 'get', '--json', '--bucket', 'b', 'k', '--timeout', '5'),
    );
    expect(await parse('--bucket=get config1 get k')).toEqual(run('config1', 'get', '--bucket=get', 'k'));
  });

  test('resolves aliases', async () => {
    const names = {
      put: 'set',
      del: 'delete',
      rm: 'delete',
      ls: 'keys',
      members: 'getPeers',
    };
    for (const [alias, command] of Object.entries(names)) {
      expect(await parse(`c ${alias}`)).toEqual(run('c', command));
    }
  });

  test('does not parse words after -- as options', async () => {
    expect(await parse('c set -- -x --help')).toEqual(run('c', 'set', '--', '-x', '--help'));
    expect(await parse('c set -- --url x')).toEqual(run('c', 'set', '--', '--url', 'x'));
  });

  test('accepts a key or value that is also a command name', async () => {
    expect(await parse('c set get set')).toEqual(run('c', 'set', 'get', 'set'));
    expect(await parse('c get help')).toEqual(run('c', 'get', 'help'));
    expect(await parse('--url 3001 set get set')).toEqual(
      run(undefined, 'set', '--url', '3001', 'get', 'set'),
    );
  });

  test('accepts a config whose name is also a command name', async () => {
    expect(await parse('status get k')).toEqual(run('status', 'get', 'k'));
  });
});

describe('without a config', () => {
  test('takes the peer from --url or the environment', async () => {
    expect(await parse('--url 3001 get k')).toEqual(run(undefined, 'get', '--url', '3001', 'k'));
    expect(await parse('get k --url=3001')).toEqual(run(undefined, 'get', 'k', '--url=3001'));
    expect(await parse('get k', '3001')).toEqual(run(undefined, 'get', 'k'));
    expect(await parse('config1 get k', '3001')).toEqual(run('config1', 'get', 'k'));
  });

  test('uses the default config, and allows the join command when no default exists', async () => {
    expect(await parseArgv(['get', 'status'], undefined, true)).toEqual(run(undefined, 'get', 'status'));
    expect(await parse('join -')).toEqual(run(undefined, 'join', '-'));
  });

  test('reports a missing config with an example when there is no fallback', async () => {
    await expect(parse('get k')).rejects.toThrow(
      expect.objectContaining({
        code: 'ARGUMENT_INVALID',
        hint: expect.stringContaining('rumeur config1 get'),
      }),
    );
    await expect(parse('start config1', '3001')).rejects.toThrow(/missing config before the command "start"/);
  });

  test('allows the start command, because environment variables may configure the peer', async () => {
    expect(await parse('start --json')).toEqual(run(undefined, 'start', '--json'));
  });

  test('rejects a config together with --url', async () => {
    await expect(parse('config1 get k --url 3001')).rejects.toThrow(/both a config \(config1\) and --url/);
  });

  test('rejects a config for a standalone command', async () => {
    expect(await parse('simulate --peers 3')).toEqual(run(undefined, 'simulate', '--peers', '3'));
    await expect(parse('nonexist simulate --peers 3')).rejects.toThrow(
      expect.objectContaining({
        code: 'ARGUMENT_INVALID',
        message: 'simulate does not take a config (got "nonexist")',
        hint: 'rumeur simulate --peers 3',
      }),
    );
    expect(await parse('config1 simulate --help')).toEqual({ kind: 'help', command: 'simulate' });
  });
});

describe('help, version and usage errors', () => {
  test.each([
    ['', { kind: 'usage' }],
    ['--json', { kind: 'usage' }],
    ['--help', { kind: 'help', command: undefined }],
    ['-h', { kind: 'help', command: undefined }],
    ['help', { kind: 'help', command: undefined }],
    ['help put', { kind: 'help', command: 'set' }],
    ['set --help', { kind: 'help', command: 'set' }],
    ['config1 set --help', { kind: 'help', command: 'set' }],
    ['config1 help set', { kind: 'help', command: 'set' }],
    ['config1 --help', { kind: 'help', command: undefined }],
    ['--version', { kind: 'version' }],
    ['-V', { kind: 'version' }],
    ['config1 strat', { kind: 'unknown', word: 'strat' }],
    ['help strat', { kind: 'unknown', word: 'strat' }],
    ['config1', { kind: 'incomplete', word: 'config1' }],
  ])('%j', async (line, expected) => {
    expect(await parse(line)).toEqual(expected);
  });

  test.each([
    ['strat', 'start'],
    ['SET', 'set'],
    ['getpeers', 'getPeers'],
    ['peers', 'getPeers'],
    ['add', 'addPeer'],
    ['delet', 'delete'],
    ['exprot', 'export'],
    ['hepl', 'help'],
    ['gte', 'get'],
    ['ttl', 'explain'],
    ['info', 'status'],
    ['EXPIRE', 'touch'],
    ['echo', undefined],
    ['type', undefined],
    ['frobnicate', undefined],
    ['', undefined],
  ])('for %j, suggests %s', (word, expected) => {
    expect(suggestCommand(word)).toBe(expected);
  });
});

import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from '@jest/globals';
import {
  type RawExplanation,
  formatExplanationJson,
  formatExplanation,
} from '../../../cli/commands/explain.ts';
import { formatStatus } from '../../../cli/commands/status.ts';
import { formatChangeJson, formatChange } from '../../../cli/commands/watch.ts';
import { formatLogLine } from '../../../cli/demo/demo-process.ts';
import { buildHelp, parseCommand } from '../../../cli/command-parser-and-help.ts';
import { parseArgv } from '../../../cli/argv.ts';
import { COMMAND_GROUPS, COMMANDS, listCommands } from '../../../cli/command-registry.ts';
import { formatSeconds } from '../../../cli/import-export/progress.ts';
import { detectFormat } from '../../../cli/import-export/files.ts';
import type { PeerId } from '../../../src/model/base/ids.ts';
import { OPERATIONS } from '../../../src/services/dispatcher.ts';
import type { Status } from '../../../src/contract/schemas/status.ts';

/** Returns the first word of each indented line. */
const findCommandNames = (help: string): string[] => help.match(/(?<=^ {2})\w+/gm) ?? [];

describe('help', () => {
  test('lists every command with its aliases and summary', async () => {
    const help = (await buildHelp(undefined)).replaceAll(/\s+/g, ' ');
    for (const [name, { aliases, summary, shortSummary }] of listCommands()) {
      expect(help).toContain([name, ...aliases].join('|'));
      const operation = OPERATIONS.find((candidate) => candidate.name === name);
      const fullSummary = summary ?? operation?.summary;
      expect(help).toContain(shortSummary ?? fullSummary);
    }
    expect(help).toContain('Usage: rumeur <config> <command> [arguments]');
  });

  test('fits in 74 lines of 80 columns, and begins with the basic commands', async () => {
    const help = stripVTControlCharacters(await buildHelp(undefined));
    const lines = help.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(74);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(findCommandNames(help).slice(0, 5)).toEqual(['start', 'set', 'get', 'addPeer', 'getPeers']);
  });

  test('lists every command once, in its group', async () => {
    const sections = stripVTControlCharacters(await buildHelp(undefined)).split('\n\n');
    for (const [group, heading] of Object.entries(COMMAND_GROUPS)) {
      const section = sections.find((text) => text.startsWith(`${heading}:\n`)) ?? '';
      const commands = listCommands().filter(([, entry]) => entry.group === group);
      const names = commands.map(([name]) => name);
      expect(names).not.toEqual([]);
      expect(findCommandNames(section)).toEqual(names);
    }
  });

  test('shows the arguments and examples of each command', async () => {
    for (const [name, { load }] of listCommands()) {
      const help = await buildHelp(name);
      const { command } = await load();
      for (const [argument] of command.usage.arguments) expect(help).toContain(argument);
      for (const example of command.usage.examples) expect(help).toContain(`  rumeur ${example}`);
      const [firstExample = ''] = command.usage.examples;
      expect(await parseArgv(firstExample.split(' '), undefined)).toMatchObject({
        kind: 'run',
        command: name,
      });
    }
  });
});

describe('command arguments', () => {
  const parse = async (name: keyof typeof COMMANDS, ...rest: string[]) => {
    const { command } = await COMMANDS[name].load();
    return parseCommand(name, command, rest);
  };

  test.each(['-5', '-1.5', '-1e3', '-', ''])('the set command accepts the value %j', async (value) => {
    expect((await parse('set', 'k', value)).args).toEqual(['k', value]);
  });

  test('requires -- before an argument that starts with a dash', async () => {
    expect((await parse('set', '--json', '--', '-k', '--json')).args).toEqual(['-k', '--json']);
    await expect(parse('set', 'k', '-v')).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
      message: "set: unknown option '-v'",
      hint: expect.stringContaining('put -- before a key'),
    });
    // Older versions could generate peer ids that start with a dash.
    const id = '-V1StGXR8_Z5jdHi6B-my';
    await expect(parse('removePeer', id)).rejects.toMatchObject({
      hint: expect.stringContaining('put -- before a key'),
    });
    expect((await parse('removePeer', '--', id)).args).toEqual([id]);
  });

  test('accepts a variadic last argument', async () => {
    expect((await parse('sadd', 'k', 'a', '-1', 'c', '--bucket', 'b')).args).toEqual(['k', 'a', '-1', 'c']);
    expect((await parse('incr', 'k', '-5')).args).toEqual(['k', '-5']);
    await expect(parse('sadd', 'k')).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  });

  test('rejects too few or too many arguments, and options without a value', async () => {
    for (const rest of [[], ['a', 'b']]) {
      await expect(parse('get', ...rest)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
    await expect(parse('get', 'a', '--bucket')).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    await expect(parse('start', '--url', 'x')).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  });

  test('accepts --bucket only for commands that use a bucket', async () => {
    for (const name of ['getPeers', 'addPeer', 'removePeer', 'buckets', 'wait'] as const) {
      await expect(parse(name, '--bucket', 'b')).rejects.toMatchObject({
        message: `${name}: unknown option '--bucket'`,
      });
      expect(await buildHelp(name)).not.toContain('--bucket');
    }
    expect((await parse('status', '--bucket', 'b')).globals.bucket).toBe('b');
  });

  test('suggests the nearest option for a misspelt one', async () => {
    await expect(parse('wait', '--sync')).rejects.toMatchObject({
      message: "wait: unknown option '--sync'",
      hint: 'did you mean --synced? run rumeur help wait for usage',
    });
  });

  test('parses the global options', async () => {
    const parsed = await parse('get', 'k', '--timeout', '50', '--json', '--bucket', 'b');
    expect(parsed.globals).toEqual({
      json: true,
      bucket: 'b',
      timeoutMs: 50,
      url: undefined,
    });
    for (const timeout of ['0', 'x', '1.5', '-5', '']) {
      await expect(parse('get', 'k', '--timeout', timeout)).rejects.toMatchObject({
        code: 'ARGUMENT_INVALID',
      });
    }
  });
});

describe('watch output', () => {
  const withSiblings = {
    id: 'w',
    bucket: 'b',
    key: 'k',
    value: '1',
    siblings: 3,
    version: 'o.1',
    timestamp: '00',
  };
  const setChange = {
    id: 'w',
    bucket: 'b',
    key: 'k',
    member: 'a\nb',
    added: true,
    version: 'o.1',
    timestamp: '00',
  };
  const change = { id: 'w', bucket: 'default', key: 'a"b', value: '1.10', version: 'o.1', timestamp: '00' };
  const deleted = {
    id: 'w',
    bucket: 'default',
    key: 'a"b',
    deleted: true,
    version: 'o.1',
    timestamp: '00',
  } as const;

  test('formats a change as one line', () => {
    expect(formatChange(change)).toBe('set a"b 1.10');
    expect(formatChange(deleted)).toBe('delete a"b');
    expect(formatChange(withSiblings)).toBe('set k 1 (+2)');
    expect(formatChange(setChange)).toBe('add k "a\\nb"');
    expect(formatChange({ ...setChange, member: 'm', added: false })).toBe('remove k m');
  });

  test('formats a change as JSON without losing digits', () => {
    expect(formatChangeJson(change)).toBe(
      '{"bucket":"default","key":"a\\"b","value":1.10,"version":"o.1","timestamp":"00"}',
    );
    const metadata = { bucket: 'b', key: 'k', version: 'o.1', timestamp: '00' };
    expect(JSON.parse(formatChangeJson(withSiblings))).toEqual({ ...metadata, value: 1, siblings: 3 });
    expect(JSON.parse(formatChangeJson(setChange))).toEqual({ ...metadata, member: 'a\nb', added: true });
    expect(JSON.parse(formatChangeJson(deleted))).toEqual({
      bucket: 'default',
      key: 'a"b',
      deleted: true,
      version: 'o.1',
      timestamp: '00',
    });
  });
});

test('formats a status as text', () => {
  const status: Status = {
    id: 'me' as PeerId,
    name: 'one',
    url: 'http://127.0.0.1:1',
    version: '1',
    cluster: 'c',
    uptimeMs: 61_000,
    storage: 'disk',
    durability: 'fsync',
    readOnly: true,
    failure: { code: 'DISK_FULL', message: 'no room', since: 940_000 },
    disk: {
      state: 'full',
      code: 'DISK_FULL',
      message: 'no room',
      since: 940_000,
      fileBytes: 1_572_864,
      liveBytes: 1023,
      freeBytes: 28_672,
    },
    buckets: {
      default: {
        policy: 'lww',
        keys: 1234,
        tombstones: 5,
        hash: 'ab',
        vector: {},
        gcBlockedBy: [
          { peer: 'you' as PeerId, name: 'two', since: 1_000_000 },
          { peer: 'her' as PeerId, name: 'three', since: 1_030_000 },
        ],
        inSync: false,
      },
    },
    peers: [
      {
        id: 'you' as PeerId,
        url: null,
        name: 'two',
        state: 'connected',
        behind: 2,
        ahead: 0,
        buckets: { default: { behind: 2, ahead: 0, since: 1_055_000 } },
        refused: { orders: 'it is missing from the remote config' },
        traffic: { pushesSent: 0, pushesReceived: 0, deltasSent: 0, deltasReceived: 0, rounds: 0 },
      },
    ],
    inSync: false,
    latency: {
      writes: { count: 1234, successRate: 0.99999, p50Ms: 0.2, p95Ms: 4500, p99Ms: 61_000 },
      replication: { count: 1, p50Ms: null, p95Ms: null, p99Ms: null },
    },
    counters: {},
  };
  const text = formatStatus(status, 1_060_000);
  for (const part of [
    'not in sync, 1 of 1',
    'read-only for 2 min, DISK_FULL: no room',
    'disk 1.6 MB, live 1 kB, reclaimable 28.7 kB',
    '1,234',
    '1,234  99.99%     0.2 ms  4.5 s  61 s',
    '2 writes',
    'up 61 s',
    'you, bucket default: 2 writes missing here, for at least 5 s',
    'you, bucket orders: not replicated, it is missing from the remote config',
    'bucket default: 5 tombstones are kept until two (you) confirms them, last report 60 s ago',
    'and until three (her) confirms them, last report 30 s ago',
  ]) {
    expect(text).toContain(part);
  }
  expect(formatStatus({ ...status, inSync: true, readOnly: false })).toMatch(/^in sync, 1 of 1/m);
  expect(formatStatus({ ...status, peers: [] })).toContain('alone');
  expect(text).not.toContain('redundancy');
  const counters = {
    pushesReceived: 1100,
    pushesDuplicate: 100,
    deltaEntriesReceived: 2000,
    hopsCounted: 1000,
    hops: 2500,
    hopsMax: 7,
    graftsSent: 3,
    prunesSent: 12,
    bytesReceived: 3 * 2 ** 20,
    usefulBytesReceived: 2 ** 20,
    deltaBytesReceived: 512,
  };
  expect(formatStatus({ ...status, counters })).toContain(
    `received 1,000 writes by push and 2,000 by anti-entropy; 100 duplicates, redundancy 0.10
2.5 hops on average, 7 at most
broadcast tree: grafts (links added) 3 sent, 0 received; prunes (links removed) 12 sent, 0 received
0 B sent; 3.1 MB received, 1 MB of it new writes
`,
  );
});

describe('explain output', () => {
  const write = {
    version: 'o.2',
    timestamp: '0f',
    time: 0,
    writerId: 'o',
    peer: { id: 'me' as PeerId, name: 'one' },
    received: { at: 1000, via: 'delta' as const, peer: { id: 'you' as PeerId, name: null } },
  };
  const explained: RawExplanation = {
    bucket: 'default',
    key: 'k\n',
    policy: 'lww',
    writes: [{ value: '1.10', ...write }],
    replaced: [
      { preview: '"abc', bytes: 900, replacedAt: 2000, ...write, peer: null, received: null },
      { preview: null, bytes: 0, replacedAt: 1500, ...write },
    ],
    more: false,
  };

  test('formats an explanation as text', () => {
    const lines = formatExplanation(explained).split('\n');
    for (const line of [
      '"k\\n"  (bucket default, policy lww)',
      '1.10',
      '  written    1970-01-01T00:00:00.000Z by one (me)',
      '  received   1970-01-01T00:00:01.000Z by anti-entropy from you',
      '  version    o.2',
      'replaced since this peer started:',
      '"abc...',
      '  written    1970-01-01T00:00:00.000Z by an unknown peer (writer id o)',
      '  received   before this peer started, or too long ago',
      '  replaced   1970-01-01T00:00:02.000Z',
      'deleted',
    ]) {
      expect(lines).toContain(line);
    }
    const gone = { ...explained, writes: [], replaced: [] };
    expect(formatExplanation(gone)).toContain('no current value');
    const set = { ...explained, writes: [{ member: 'm', deleted: true as const, ...write }], more: true };
    expect(formatExplanation(set)).toMatch(/^m: deleted\n[^]*\nmore members not shown\n/m);
  });

  test('abbreviates a long value, unless the full text is requested', () => {
    const value = JSON.stringify('x'.repeat(99_998));
    const large = { ...explained, writes: [{ ...write, value }] };
    expect(formatExplanation(large).length).toBeLessThan(1500);
    expect(formatExplanation(large)).toContain('x... (100000 bytes; --full shows all)');
    expect(formatExplanation(large, true)).toContain(value);
  });

  test('shows only the newest of many writes, unless the full text is requested', () => {
    const writes = Array.from({ length: 8 }, (_, i) => ({ ...write, value: `${i}`, timestamp: `0${i}` }));
    const many = { ...explained, writes };
    expect(formatExplanation(many).match(/^\d$/gm)).toEqual(['3', '4', '5', '6', '7']);
    expect(formatExplanation(many)).toContain('and 3 older');
    expect(formatExplanation(many, true).match(/^\d$/gm)).toHaveLength(8);
  });

  test('formats an explanation as JSON without losing digits', () => {
    const json = formatExplanationJson(explained);
    expect(json).toContain('"value":1.10,');
    const { writes, ...metadata } = explained;
    expect(JSON.parse(json)).toEqual({ ...metadata, writes: [{ ...writes[0], value: 1.1 }] });
  });
});

test('rounds the time of a transfer up', () => {
  expect([0.2, 59, 61, 3700].map(formatSeconds)).toEqual(['1 s', '59 s', '61 s', '62 min']);
});

test('detects the format of a file', () => {
  expect(detectFormat('-', undefined)).toBe('ndjson');
  expect(['a.ndjson', 'a.JSONL', 'a.json'].map((file) => detectFormat(file, undefined))).toEqual([
    'ndjson',
    'ndjson',
    'json',
  ]);
  expect(detectFormat('a.json', 'ndjson')).toBe('ndjson');
  expect(() => detectFormat('a.xlsx', undefined)).toThrow(/cannot detect the format/);
  expect(() => detectFormat('a.json', 'xml')).toThrow(/unknown format/);
});

test('reduces a JSON log line to its message, and keeps other lines', () => {
  expect(formatLogLine('{"level":30,"time":1,"name":"a","msg":"hello"}')).toBe('hello');
  expect(formatLogLine('{"level":50,"msg":"bad"}')).toContain('bad');
  for (const other of ['plain', '{"a":1}', '5', 'null']) expect(formatLogLine(other)).toBe(other);
});

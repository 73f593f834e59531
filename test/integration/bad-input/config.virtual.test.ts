import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cli, type CliResult, Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
beforeAll(() => {
  cluster = new Cluster();
});
afterAll(() => cluster.stop());

/** Tries to start a peer from a config file with the given content. The start is expected to fail. */
function startFrom(text: string | Uint8Array): Promise<CliResult> {
  const path = join(cluster.folder, 'wrong.json');
  writeFileSync(path, text);
  return cli([path, 'start']);
}

/** An invalid value for each field: its path, the value, and the expected message. */
const INVALID_FIELDS: readonly [path: string, value: unknown, message: string][] = [
  ['$schema', 1, 'found 1, expected a string'],
  ['name', 'a b', 'found "a b", expected 1 to 64 characters without whitespace'],
  ['port', '3001', 'found "3001", expected an integer from 0 to 65,535'],
  ['host', 'http://localhost', 'found "http://localhost", expected a host name or an IP address'],
  ['advertise', 'ftp://x:1', 'the unsupported scheme ftp://'],
  ['peers[1]', true, 'found true, expected a URL, "host:port" or the port'],
  ['allowedHosts[1]', 'a b', 'found "a b", expected a host name'],
  ['allowedOrigins[1]', 'app.example', 'found "app.example", expected an origin'],
  ['security.mode', 'on', 'found "on", expected one of "off", "permissive", "required"'],
  ['dataDir', '', 'found "", expected a path'],
  ['storage', 'sqlite', 'found "sqlite", expected one of "disk", "memory"'],
  ['durability', 'disk', 'found "disk", expected one of "fsync", "buffered", "memory"'],
  ['cluster', '', 'found "", expected 1 to 64 characters'],
  ['buckets.stock.policy', 'last', 'found "last", expected one of "lww", "fww"'],
  ['buckets.stock.polcy', 'lww', 'unknown field; did you mean policy?'],
  ['gossip.discovery', 1, 'found 1, expected true or false'],
  ['gossip.antiEntropyMs[1]', 'x', 'found "x", expected an integer from 10'],
  ['gossip.maxClockDriftMs', 0, 'found 0, expected an integer from 1'],
  ['gossip.pingMs', 1, 'found 1, expected an integer from 10'],
  ['gossip.pingTimeoutMs', '1', 'found "1", expected an integer from 10'],
  ['gossip.dialBackoffMs[1]', 'x', 'found "x", expected an integer from 1'],
  ['gossip.discover', true, 'unknown field; did you mean discovery?'],
  ['limits.valueBytes', 9e6, 'found 9000000, expected an integer'],
  ['limits.valueDepth', 0, 'found 0, expected an integer'],
  ['limits.links', null, 'found null, expected an integer'],
  ['limits.clients', '1', 'found "1", expected an integer'],
  ['limits.watchesPerClient', 1.5, 'found 1.5, expected an integer'],
  ['limits.pendingWrites', -5, 'found -5, expected an integer'],
  ['log.level', 'loud', 'found "loud", expected one of "silent"'],
  ['log.format', 'xml', 'found "xml", expected one of "pretty", "json"'],
  ['gosip', {}, 'unknown field; did you mean gossip?'],
  ['colour', 'red', 'unknown field; valid fields:'],
];

/**
 * Sets `value` at `path` in the config. For a path ending in `[1]`, builds a list of one valid item followed
 * by `value`.
 */
function setField(config: Record<string, unknown>, path: string, value: unknown): void {
  const [name = '', ...rest] = path.split('.');
  if (name.endsWith('[1]')) {
    const listName = name.replace('[1]', '');
    config[listName] = [VALID_ITEMS[listName], value];
  } else if (rest.length === 0) {
    config[name] = value;
  } else {
    const section = (config[name] ?? {}) as Record<string, unknown>;
    setField(section, rest.join('.'), value);
    config[name] = section;
  }
}

const VALID_ITEMS: Record<string, unknown> = {
  peers: 3001,
  allowedHosts: 'shop.example',
  allowedOrigins: 'https://shop.example',
  antiEntropyMs: 1000,
  dialBackoffMs: 5,
};

describe('a config in which every field is invalid', () => {
  let result: CliResult;
  beforeAll(async () => {
    const config = {};
    for (const [path, value] of INVALID_FIELDS) setField(config, path, value);
    result = await startFrom(JSON.stringify(config));
  });

  test('exits with code 2 and reports all problems at once', () => {
    expect(result).toMatchObject({ code: 2, stdout: '' });
    expect(result.stderr.split('\n')[0]).toMatch(
      new RegExp(`wrong\\.json: ${INVALID_FIELDS.length} problems \\(CONFIG_INVALID\\)`),
    );
  });

  test.each(INVALID_FIELDS)('%s: %j', (path, _value, message) => {
    const line = result.stderr.split('\n').find((text) => text.startsWith(`  ${path}: `));
    expect(line).toContain(message);
  });
});

describe('a single invalid field is reported in one line', () => {
  const alone = INVALID_FIELDS.filter(([path]) =>
    ['port', 'peers[1]', 'gossip.antiEntropyMs[1]', 'gosip'].includes(path),
  );
  test.each(alone)('%s: %j', async (path, value, message) => {
    const config = { port: 0 };
    setField(config, path, value);
    const { code, stdout, stderr } = await startFrom(JSON.stringify(config));
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(stderr).toMatch(/^rumeur: [^\n]+\n$/);
    expect(stderr).toContain(`wrong.json: ${path}: `);
    expect(stderr).toContain(message);
  });
});

describe('a config that cannot be read', () => {
  test.each<[string, string | Uint8Array, RegExp]>([
    ['is empty', '', /line 1, column 1/],
    ['has a trailing comma', '{\n  "port": 1,\n}', /line 3, column 1.*plain JSON/],
    ['is a list', '[]', /found \[\], expected an object/],
    ['is null', 'null', /found null, expected an object/],
    ['is not UTF-8', Buffer.from([0x7b, 0xff, 0x7d]), /not UTF-8/],
    ['is binary', Buffer.alloc(1000), /line 1, column 1/],
    ['is nested too deeply', '['.repeat(100_000), /wrong\.json/],
    ['is too large', ' '.repeat(1_048_577), /too large for a config/],
    ['has no port', '{}', /port: missing, expected an integer/],
  ])('%s', async (_what, text, message) => {
    const { code, stdout, stderr } = await startFrom(text);
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(stderr).toMatch(message);
    expect(stderr).toContain('CONFIG_INVALID');
    // The error has no stack trace.
    expect(stderr).not.toMatch(/\n\s+at /);
  });

  test('does not exist, or is a folder', async () => {
    mkdirSync(join(cluster.folder, 'folder.json'));
    for (const name of ['nowhere.json', 'folder.json']) {
      const { code, stderr } = await cli([join(cluster.folder, name), 'start']);
      expect(code).toBe(2);
      expect(stderr).toMatch(/CONFIG_INVALID/);
      expect(stderr).toContain(name);
    }
  });

  // Root can read every file.
  const testWithoutRoot = process.getuid?.() === 0 ? test.skip : test;
  testWithoutRoot('has no read permission', async () => {
    const path = join(cluster.folder, 'secret.json');
    writeFileSync(path, '{"port":0}');
    chmodSync(path, 0);
    expect(await cli([path, 'start'])).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/permission denied/),
    });
  });
});

describe('a resource in use', () => {
  test('a port in use is named in the error, and the data directory is released', async () => {
    const holder = await cluster.start('holder', { port: 0 });
    await holder.set('k', 'whole');
    const port = Number(new URL(holder.url).port);
    const second = cluster.configure('second', { port });
    for (let attempt = 0; attempt < 2; attempt++) {
      const { code, stdout, stderr } = await second.cli('start');
      expect({ code, stdout }).toEqual({ code: 4, stdout: '' });
      expect(stderr).toContain('IN_USE');
      expect(stderr).toContain(String(port));
    }
    expect(await holder.get('k')).toBe('whole');
    await holder.kill('SIGTERM');
    await second.start();
    expect(await second.get('k')).toBeNull();
  });

  test('a data directory in use is named in the error', async () => {
    const owner = await cluster.start('owner', { port: 0 });
    const { code, stderr } = await owner.cli('start');
    expect(code).toBe(4);
    expect(stderr).toContain('IN_USE');
    expect(stderr).toContain(owner.dataDir);
    await owner.set('k', 1);
  });
});

import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { parseCommand } from '../../../cli/command-parser-and-help.ts';
import { type CommandName, COMMANDS } from '../../../cli/command-registry.ts';
import { findConfig } from '../../../cli/target-peer.ts';
import { AtomicFile } from '../../../src/backup/targets/atomic-file.ts';
import { openDestination, openSource } from '../../../src/backup/targets/locations.ts';
import type { ConfigInput } from '../../../src/config/config.ts';
import { loadConfig } from '../../../src/config/load-config.ts';
import { temporaryFolder } from '../../unit/storage/folder.ts';

const folder = temporaryFolder();
const { platform: realPlatform } = process;

function setPlatform(value: string): void {
  Object.defineProperty(process, 'platform', { value });
}

afterEach(() => setPlatform(realPlatform));

async function parse(name: CommandName, ...words: string[]): Promise<unknown> {
  const { command } = await COMMANDS[name].load();
  return parseCommand(name, command, words);
}

describe('a "~" that no shell has expanded', () => {
  test.each<[string, Partial<ConfigInput>]>([
    ['dataDir', { dataDir: '~/data' }],
    ['dataDir', { dataDir: '~' }],
    ['backup.to', { backup: { to: '~\\backups' } }],
    ['certFile', { tls: { certFile: '~/cert.pem', keyFile: 'key.pem' } }],
  ])('is refused in the config field %s', async (field, fields) => {
    await expect(loadConfig({ ...fields, port: 1 })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining(`${field} starts with "~"`),
    });
  });

  test.each<[CommandName, string]>([
    ['backup', 'create ~/backups/'],
    ['restore', '~/backups'],
    ['export', '~/a.json'],
    ['demo', '--data=~/demo'],
    ['start', '--restore-from ~/backups'],
    ['connector', 'run --file ~/a.json'],
    ['get', 'k --token-file ~/token'],
  ])('is refused by %s %s', async (name, line) => {
    await expect(parse(name, ...line.split(' '))).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
      message: expect.stringContaining('starts with "~"'),
    });
  });

  test('is refused in the path of a config', async () => {
    expect(() => findConfig('~/a.json')).toThrow('starts with "~"');
    await expect(loadConfig('~/a.json')).rejects.toThrow('starts with "~"');
  });

  test('is allowed in keys and values', async () => {
    await expect(parse('set', '~/key', '~')).resolves.toBeDefined();
  });
});

test.each([
  ['darwin', 'C:\\backups', 'a Windows path'],
  ['linux', 'c:/backups', 'a Windows path'],
  ['linux', '.\\backups', 'a Windows path'],
  ['linux', '\\\\server\\share', 'a Windows path'],
  ['linux', 'backups\\', 'a Windows path'],
  // What the shell makes of "my backups\", and JSON of "C:\temp".
  ['win32', 'my backups"', 'Windows does not allow'],
  ['win32', 'C:\temp', 'Windows does not allow'],
  ['win32', 'backup-12:30', 'Windows does not allow'],
])('%s refuses the path %j', async (platform, path, reason) => {
  setPlatform(platform);
  await expect(parse('backup', 'create', path)).rejects.toThrow(reason);
});

test.each([
  ['linux', './~'],
  ['linux', '~old'],
  ['linux', 'backup-12:30'],
  ['linux', '/run/my\\x2dunit'],
  ['win32', 'C:\\Users\\RENE~1\\Cours réseau (1)\\'],
  ['win32', 'c://backups'],
  ['win32', '\\\\server\\share'],
  ['win32', '\\\\?\\C:\\backups'],
  ['win32', 's3://bucket/prefix'],
])('%s accepts the path %j', async (platform, path) => {
  setPlatform(platform);
  await expect(parse('backup', 'create', path)).resolves.toBeDefined();
});

test('on Windows, a backup location that ends with a backslash is a directory', async () => {
  setPlatform('win32');
  await expect(openSource(join(folder(), 'new\\'))).rejects.toThrow('there is no backup in');
});

test('the path of an output file must not end with a separator', async () => {
  await expect(AtomicFile.create(join(folder(), 'new/'))).rejects.toThrow('is a directory');
});

test('a URL is never taken for a local path', async () => {
  await expect(openDestination('gs://bucket')).rejects.toThrow('must be a path or s3://');
  await expect(loadConfig({ port: 1, dataDir: 's3://bucket' })).rejects.toThrow('dataDir is a URL');
});

test('an S3 bucket may be named like a backup', async () => {
  const open = jest.fn();
  jest.unstable_mockModule('../../../src/backup/targets/s3-target.ts', () => ({ S3Target: { open } }));
  await openDestination('s3://shop.backup');
  expect(open).toHaveBeenCalledWith('s3://shop.backup', expect.anything());
});

import { expect, jest, test } from '@jest/globals';
import * as fs from 'node:fs/promises';
import { tmpdir } from 'node:os';

const VIRTIOFS = { bsize: 2 ** 20, frsize: 4096, blocks: 1000, bavail: 5 };
const statfs = jest.fn<() => Promise<object>>();
jest.unstable_mockModule('node:fs/promises', () => ({ ...fs, statfs }));
const { measureDisk } = await import('../../../src/services/diagnostics/measure-disk.ts');
const { measureDiskSpace } = await import('../../../src/runtime/replica-supervisor.ts');
const { parseConfig } = await import('../../../src/config/config.ts');

test.each([
  ['in fragments', VIRTIOFS],
  ['in blocks, if the runtime reports no fragment size', { ...VIRTIOFS, bsize: 4096, frsize: undefined }],
])('the free space is counted %s', async (_, stats) => {
  statfs.mockResolvedValue(stats);
  await using folder = await fs.mkdtempDisposable(`${tmpdir()}/rumeur-space-`);
  const config = parseConfig({ port: 0, dataDir: folder.path });
  expect(await measureDiskSpace(config)).toMatchObject({ freeBytes: 20_480, totalBytes: 4_096_000 });
  expect(await measureDisk(folder.path)).toMatchObject({ disk: { freeBytes: 20_480 } });
});

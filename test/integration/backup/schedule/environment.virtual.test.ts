/** Backups on a machine with a wrong clock. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listBackups } from '../../../../src/backup/targets/locations.ts';
import { type ConfigInput, parseConfig } from '../../../../src/config/config.ts';
import { PeerNode } from '../../../../src/node/peer-node.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 86_400_000;
const PATIENCE = { withinMs: 40_000, everyMs: 100 };
jest.setTimeout(90_000);

let folder: string;
let node: PeerNode | undefined;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rumeur-schedule-'));
});
afterEach(async () => {
  await node?.close();
  node = undefined;
  rmSync(folder, { recursive: true });
});

async function open(fields: Partial<ConfigInput>, clock: () => number) {
  const config = parseConfig({ port: 0, dataDir: join(folder, 'data'), log: { level: 'silent' }, ...fields });
  node = await PeerNode.open(config, clock, {});
  return node.services.status;
}

test('the date and the age of a backup do not depend on the clock of the command', async () => {
  const clock = (): number => Date.now() - YEAR_MS;
  const service = await open({ backup: { to: join(folder, 'scheduled') } }, clock);
  const { url } = service.status();
  await cli(['--url', url, 'backup', 'create', folder]);
  const [backup] = await listBackups(folder);
  expect(backup?.createdAt).toBeLessThanOrEqual(clock());
  await eventually('a backup succeeds', () => service.status().backup?.lastSuccessAt, PATIENCE);
  const { stdout } = await cli(['--url', url, 'status']);
  expect(stdout).toMatch(/last good one .* ago\n/);
});

test('a failure from before the clock was set back does not postpone backups', async () => {
  const to = join(folder, 'scheduled');
  writeFileSync(to, 'a file instead of the directory');
  let offsetMs = YEAR_MS;
  const service = await open({ backup: { to } }, () => Date.now() + offsetMs);
  await eventually('a backup fails', () => service.status().backup?.lastError, PATIENCE);
  rmSync(to);
  offsetMs = 0;
  await eventually('a backup succeeds', () => service.status().backup?.lastSuccessAt, PATIENCE);
  expect(service.status().backup?.lastError).toBeNull();
});

test('an import keeps a key that has expired only on the clock of the command', async () => {
  const service = await open({}, () => Date.now() - YEAR_MS);
  const input = `${JSON.stringify({ key: 'city', value: 'Lyon', expiresAt: Date.now() - 1 })}\n`;
  const { stdout } = await cli(['--url', service.status().url, 'import', '-', '--json'], { input });
  expect(JSON.parse(stdout)).toMatchObject({ written: 1, expired: 0 });
});

test('an import skips a key that has expired only on the clock of the cluster', async () => {
  const service = await open({}, () => Date.now() + YEAR_MS);
  const input = JSON.stringify({ key: 'city', value: 'Lyon', expiresAt: Date.now() + YEAR_MS / 2 });
  const { stdout } = await cli(['--url', service.status().url, 'import', '-', '--json'], { input });
  expect(JSON.parse(stdout)).toMatchObject({ written: 0, expired: 1 });
});

test('an import with a write-only grant uses the clock of the cluster', async () => {
  const clock = (): number => Date.now() - HOUR_MS;
  const service = await open(
    { security: { mode: 'required', anonymousGrants: ['write default:city'] } },
    clock,
  );
  const { url, fingerprint } = service.status();
  const target = ['--url', url, '--fingerprint', String(fingerprint)];
  const input = JSON.stringify({ key: 'city', value: 'Lyon', expiresAt: Date.now() - 1 });
  expect((await cli([...target, 'import', '-'], { input })).stderr).toContain('--mode replace');
  const { stdout, stderr } = await cli([...target, 'import', '-', '--mode', 'replace', '--json'], { input });
  expect(stderr).toContain('1 key written');
  expect(JSON.parse(stdout)).toMatchObject({ written: 1, expired: 0 });
});

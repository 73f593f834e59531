import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ResultRow } from '../../../bench/report/result-table.ts';
import { ROOT } from '../../tools/markdown.ts';
import { requireProgram } from '../../tools/programs.ts';

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'rumeur-test-'));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

test('npm run bench compares replicated writes with Redis, and removes its data', async () => {
  requireProgram('redis-server');
  const options = '--only write --systems redis --keys 500 --rounds 1 --json --data'.split(' ');
  const argv = [join(ROOT, 'scripts/run.ts'), 'bench', ...options, folder];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, argv);
  const { rows } = JSON.parse(stdout) as { rows: ResultRow[] };
  expect(rows.map(({ label }) => label)).toEqual(['replicated sets/s, to Redis']);
  expect(rows[0]?.ratio.median).toBeGreaterThan(0);
  expect(stderr).toContain('write, round 1 of 1: Redis');
  expect(await readdir(folder)).toEqual([]);
}, 120_000);

test('npm run bench -- app serves the application on Rumeur and on Redis, and removes its data', async () => {
  requireProgram('redis-server');
  const options = '--rows openShared:.requests --systems redis-everysec --duration 20 --json --data'.split(
    ' ',
  );
  const argv = [join(ROOT, 'scripts/run.ts'), 'bench', 'app', ...options, folder];
  const { stdout } = await promisify(execFile)(process.execPath, argv);
  const { rows } = JSON.parse(stdout) as { rows: ResultRow[] };
  expect(rows.map(({ label }) => label)).toEqual(['640 users, openShared: requests/s, to Redis, everysec']);
  expect(rows[0]?.ratio.median).toBeGreaterThan(0);
  expect(await readdir(folder)).toEqual([]);
}, 120_000);

test('npm run bench -- operations checks a row of each kind of caller, and removes its data', async () => {
  requireProgram('redis-server');
  requireProgram('etcd');
  const rows = ': (leader set and take|get( .embedded.)?, small), 1 caller';
  const options = ['--quick', '--rows', rows, '--interfaces', 'embedded,openShared,client,http,cli,keyv'];
  const argv = [join(ROOT, 'scripts/run.ts'), 'bench', 'operations', ...options, '--json', '--data', folder];
  const { stdout } = await promisify(execFile)(process.execPath, argv);
  const results = JSON.parse(stdout) as { rows: ResultRow[] };
  expect(results.rows.map(({ label }) => label)).toEqual([
    'embedded: get, small, 1 caller, to Redis',
    'openShared: get, small, 1 caller, to Redis',
    'client: get, small, 1 caller, to Redis',
    'http: get, small, 1 caller, to Redis',
    'embedded: leader set and take, 1 caller, to etcd',
    'openShared: leader set and take, 1 caller, to etcd',
    'client: leader set and take, 1 caller, to etcd',
    'cli: get, small, 1 caller, to Redis',
    'keyv: get (embedded), small, 1 caller, to Redis',
  ]);
  expect(await readdir(folder)).toEqual([]);
}, 120_000);

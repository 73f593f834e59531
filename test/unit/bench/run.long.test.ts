import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { ROWS, type ResultRow } from '../../../bench/report/result-table.ts';

const BENCH = [fileURLToPath(new URL('../../../scripts/run.ts', import.meta.url)), 'bench'];
const run = promisify(execFile);

describe('npm run bench', () => {
  let folder: string;
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'rumeur-test-'));
  });
  afterEach(() => rm(folder, { recursive: true, force: true }));

  test('measures a scenario on both systems, and removes its data afterwards', async () => {
    const only = 'write';
    const argv = [...BENCH, '--quick', '--only', only, '--keys', '200', '--json', '--data', folder];
    argv.push('--systems', 'plain,buffered,memory');
    const { stdout } = await run(process.execPath, argv, { maxBuffer: 2 ** 24 });
    const { rows } = JSON.parse(stdout) as { rows: ResultRow[] };
    const wanted = ROWS.filter(({ scenario }) => scenario === only);
    expect(rows.map(({ label }) => label)).toEqual(wanted.map(({ label }) => label));
    // Skip the memory metrics. With so few keys they are mostly noise, and can even be negative.
    for (const { scenario, figure, ours, theirs } of rows) {
      if (figure === 'memory' || figure === 'anonymous') continue;
      const measurement = `${scenario} ${figure}: ${ours.median} and ${theirs.median}`;
      const isMeasured = ours.median > 0 && theirs.median > 0;
      expect({ measurement, isMeasured }).toEqual({ measurement, isMeasured: true });
    }
    expect(await readdir(folder)).toEqual([]);
  }, 120_000);

  test('--check builds the base, and leaves every row undecided after one round', async () => {
    const options = '--check --base HEAD --only write,guest,idle --rounds 1 --json'.split(' ');
    const argv = [...BENCH, ...options, '--keys', '200', '--duration', '100', '--data', folder];
    const failure = await run(process.execPath, argv).catch((error: unknown) => error);
    const { code, stdout } = failure as { code: number; stdout: string };
    const { check } = JSON.parse(stdout) as { check: { verdict: string }[] };
    expect(new Set(check.map(({ verdict }) => verdict))).toEqual(new Set(['undecided']));
    expect(code).toBe(3);
    expect(await readdir(folder)).toEqual([]);
  }, 600_000);

  test('rejects an unknown scenario and prints the help', async () => {
    const failure = await run(process.execPath, [...BENCH, '--only', 'speed']).catch(
      (error: unknown) => error,
    );
    const { code, stderr } = failure as { code: number; stderr: string };
    expect(code).toBe(2);
    expect(stderr).toContain("unknown scenario 'speed'");
    expect(stderr).toContain('--quick');
  });
});
